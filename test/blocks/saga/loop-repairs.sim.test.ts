import { expect, test } from 'vitest'
import type { Steps } from '../../../src/entries/index.ts'
import { range } from '../../support/virtual-dure.ts'
import { startLoop } from './loops.ts'

const cart = (hasBug: boolean) => async (steps: Steps) => {
  const items: string[] = []
  for await (const { name, value, number, reply } of steps.messages('changes', ['add', 'checkout'])) {
    if (name === 'add') items.push(await steps.step(`hold ${number}`, () => (hasBug ? null! : `${value}`)))
    else {
      const address = await steps.receive('where to', { sentAs: 'address' })
      return reply(await steps.step('ship', () => `${items.map((item) => item.trim())} to ${address}`))
    }
  }
}

async function stuckCart(item = 'cup') {
  const app = await startLoop(cart(true))
  await app.send('add tea', `add ${item}`)
  await app.send(`add ${item}`, 'address Seoul')
  const answer = app.run.ask('checkout').catch(({ message }) => message)
  await app.settle()
  await app.deploy(cart(false))
  return { ...app, answer }
}

test('keepMessages delivers the later messages again, in order', async () => {
  const { define, send, answer, logged } = await stuckCart()
  await send('add late')
  expect(await define(cart(false)).retryMany({ state: 'stuck', from: 'hold 1', keepMessages: true })).toBe(1)
  expect(await answer).toBe('tea,cup,cup to Seoul')
  expect(logged('message-dropped')).toEqual([])
})

test('without it, the retry is refused, and changes nothing', async () => {
  const { run, define, state } = await stuckCart()
  const before = await state()
  const refusal = { code: 'invalid', message: expect.stringMatching(/step changes 2.*keepMessages/) }
  await expect(run.retry({ from: 'hold 1' })).rejects.toMatchObject(refusal)
  await expect(define(cart(false)).retryMany({ state: 'stuck', from: 'hold 1' })).rejects.toMatchObject(
    refusal,
  )
  await expect(run.retry({ from: 'hold 1', keepMessages: 'no' as never })).rejects.toThrow('true or false')
  expect(await state()).toEqual(before)
})

test('keepMessages: false drops the messages, and rejects their questions', async () => {
  const { run, answer, logged } = await stuckCart()
  await run.retry({ from: 'hold 1', keepMessages: false })
  expect(await answer).toContain('has dropped it')
  expect(logged('message-dropped')).toEqual([])
})

test('a retry whose messages do not fit into the inbox changes nothing', async () => {
  const { run, state } = await stuckCart('x'.repeat(600_000))
  const before = await state()
  await expect(run.retry({ from: 'hold 1', keepMessages: true })).rejects.toThrow('retry from a later step')
  expect(await state()).toEqual(before)
})

test('a loop is warned of its step limit, stops between two messages, and is rescued', async () => {
  const handled: unknown[] = []
  const counter = (continues: boolean) => async (steps: Steps, total: number) => {
    for await (const message of steps.messages('changes', ['add'])) {
      for (const part of range(28)) await steps.step(`part ${part} of ${message.number}`, () => {})
      await steps.step(`count ${message.number}`, () => void handled.push(message.value))
      await message.reply(++total)
      if (continues && message.number >= 50 && (await steps.patched('short generations')))
        return steps.continueAsNew(total)
    }
  }
  const { send, deploy, run, ask, logged } = await startLoop(counter(false), 0)
  await send(...range(340).map((number) => `add ${number}`))
  expect(logged('saga-near-limit').map(({ message }) => /has (\d+)/.exec(message)![1])).toEqual([
    '5000',
    '8000',
  ])
  expect(await run.state()).toMatchObject({ state: 'stuck', error: expect.stringContaining('steps.patched') })
  expect(await ask('add', '340', 'last')).toBe('not-acquired')
  await deploy(counter(true))
  await run.retry()
  expect(await ask('add', '340', 'last')).toBe(341)
  expect(handled).toEqual(range(341).map(String))
})
