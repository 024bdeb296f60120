import { expect, onTestFinished, test } from 'vitest'
import { testDure } from '../../entries/testing.ts'
import { commandOn } from '../testing/command-on.ts'

/** Has the run `cart/a`. It replies to `later` only after `go`, and its step `pay card` always fails. */
async function setUp() {
  const dure = await testDure({ logger: { warn() {}, error() {} } })
  onTestFinished(() => dure.close())
  const pay = () => Promise.reject(new Error('the bank is down'))
  const cart = dure.saga('cart', async (steps) => {
    const items: unknown[] = []
    for await (const message of steps.messages('changes', ['add', 'later', 'pay', 'leave'])) {
      if (message.name === 'leave') break
      if (message.name === 'pay') return steps.step('pay card', pay)
      if (message.name === 'later') await steps.receive('go')
      items.push(message.value)
      await steps.report({ items })
      await message.reply(items)
    }
    return 'left'
  })
  await cart.work()
  const run = await cart.start(undefined, { id: 'a' })
  const saga = (...args: string[]) => commandOn(dure.store, ['saga', ...args])
  return { dure, run, saga }
}

test('send delivers a message once for each key, ask prints the reply, and show has the progress', async () => {
  const { saga } = await setUp()
  for (const _ of [1, 2])
    expect(await saga('send', 'cart/a', 'add', '--data', '"tea"', '--idempotency-key', 'k')).toMatchObject({
      code: 0,
    })
  expect(await saga('ask', 'cart/a', 'add', '--data', '2')).toMatchObject({ code: 0, stdout: '["tea",2]\n' })
  expect(JSON.parse((await saga('ask', 'cart/a', 'add', '--data', '3', '--json')).stdout)).toEqual({
    reply: ['tea', 2, 3],
  })
  expect((await saga('show', 'cart/a')).stdout).toContain('progress  {"items":["tea",2,3]}')
})

test('without a reply, ask names the key with which to wait again', async () => {
  const { saga } = await setUp()
  const question = ['ask', 'cart/a', 'later', '--data', '1']
  const { code, stderr } = await saga(...question, '--wait', '0s')
  expect(code).toBe(1)
  await saga('send', 'cart/a', 'go')
  const key = /--idempotency-key\s+([\w-]+)/.exec(stderr)![1]!
  expect(await saga(...question, '--idempotency-key', key)).toMatchObject({ code: 0, stdout: '[1]\n' })
})

test('ask exits with 1 if the run ends without a reply, and both commands refuse an ended run and bad JSON', async () => {
  const { saga } = await setUp()
  expect(await saga('ask', 'cart/a', 'leave')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('is done'),
  })
  for (const verb of ['send', 'ask']) {
    expect(await saga(verb, 'cart/a', 'add')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('has ended'),
    })
    expect((await saga(verb, 'cart/a', 'add', '--data', 'tea')).stderr).toContain('is not JSON')
  }
})

test('show says how to resolve a run whose step is being retried', async () => {
  const { dure, run, saga } = await setUp()
  await run.send('pay')
  await dure.advance(600_000)
  const { stdout } = await saga('show', 'cart/a')
  expect(stdout).toContain('cart/a is stuck (retries by itself in')
  expect(stdout).toMatch(/dure saga skip cart\/a ['"]pay card['"] --result JSON/)
  expect((await saga('list')).stdout).toMatch(/retries by itself in [^;]*; the step pay card has failed/)
  expect(JSON.parse((await saga('show', 'cart/a', '--json')).stdout)).toMatchObject({ isRetrying: true })
  expect(await saga('skip', 'cart/a', 'pay card', '--result', '"paid"')).toMatchObject({ code: 0 })
  await dure.advance(1_000)
  expect(await run.result({ waitMs: 0 })).toBe('paid')
})

test('retry --from over received messages needs --keep-messages or --drop-messages', async () => {
  const { dure, run, saga } = await setUp()
  await run.send('pay')
  await dure.advance(60_000)
  const retry = ['retry', 'cart/a', '--from', 'changes 1']
  expect((await saga(...retry, '--keep-messages')).stderr).toBe('cart/a was resumed\n')
  await dure.advance(60_000)
  expect(await saga(...retry)).toMatchObject({
    code: 64,
    stderr: expect.stringMatching(/--keep-messages.*--drop-messages/s),
  })
  expect((await saga(...retry, '--keep-messages', '--drop-messages')).code).toBe(64)
  expect((await saga(...retry, '--drop-messages')).stderr).toBe('cart/a was resumed\n')
})

test('show says how to resolve a run whose compensation is being retried, and retry does so now', async () => {
  const { dure, saga } = await setUp()
  let isDown = true
  const undo = () => (isDown ? Promise.reject(new Error('the bank is down')) : undefined)
  const order = dure.saga('order', (steps) => steps.step('charge', () => {}, { undo }))
  await order.work()
  const run = await order.start(undefined, { id: 'a' })
  await run.result()
  await run.cancel()
  await dure.advance(3_600_000)
  const { stdout } = await saga('show', 'order/a')
  expect(stdout).toContain('order/a is stuck (retries by itself in')
  expect(stdout).toMatch(/the compensation of charge has failed .*: the bank is down/)
  expect(stdout).toContain('dure saga skip order/a charge\n')
  isDown = false
  expect(await saga('retry', 'order/a')).toMatchObject({ code: 0 })
  await dure.advance(1_000)
  expect(await run.state()).toMatchObject({ state: 'undone' })
})
