import { PassThrough } from 'node:stream'
import { expect, onTestFinished, test } from 'vitest'
import { undoAlways } from '../../blocks/saga/testing/undo-always.ts'
import type { Steps } from '../../entries/index.ts'
import { testDure } from '../../entries/testing.ts'
import { commandOn } from '../testing/command-on.ts'

const STEPS = ['credit', 'mail, then\u001b call', 'charge']
const RESTART = ['restart', 'order/a']
const RETRY_ALL = ['retry-all', 'order', '--state', 'undone']

/** Has the compensated run `order/a`. `pay` is an extra step that cannot be kept, or a fan-out with a confirmed job. */
async function setUp({ names = STEPS, pay }: { names?: readonly string[]; pay?: 'child' | 'jobs' } = {}) {
  const dure = await testDure({ logger: { warn() {}, error() {} } })
  onTestFinished(() => dure.close())
  const effects = new Map<string, string>()
  const payouts = dure.queue('payouts')
  await payouts.work(async (job) => {
    await dure.transact(async (tx) => tx.confirm(job))
    effects.set(`job ${effects.size}`, 'pay')
  })
  const child = dure.saga('child', () => 1, { keepMs: 1_000 })
  await child.work()
  const order = dure.saga(
    'order',
    async (steps: Steps) => {
      await steps.step('room', () => {}, { undo() {} })
      for (const name of names) await steps.step(name, ({ key }) => void effects.set(key, name))
      if (pay === 'child') await steps.call('pay', child, undefined)
      if (pay === 'jobs') await steps.jobs('pay', payouts, [1])
      throw new Error('sold out')
    },
    undoAlways,
  )
  await order.work({ onTrouble() {} })
  const run = await order.start(undefined, { id: 'a' })
  await dure.advance(60_000)
  const before = effects.size
  return {
    saga: (args: readonly string[], options?: Parameters<typeof commandOn>[2]) =>
      commandOn(dure.store, ['saga', ...args], options),
    /** The steps that had a second effect, or undefined if the run was not restarted. */
    async repeated() {
      await dure.advance(60_000)
      return (await run.state())?.generation ? [...effects.values()].slice(before) : undefined
    },
  }
}

test.for([
  [RESTART, ['--repeat', STEPS[1]!, '--repeat', 'charge'], STEPS.slice(1)],
  [RESTART, ['--repeat-none'], []],
  [RETRY_ALL, ['--repeat', 'credit'], ['credit']],
  [RETRY_ALL, ['--repeat-all'], STEPS],
] as const)('%j with %j neither asks nor warns', async ([command, flags, expected]) => {
  const { saga, repeated } = await setUp()
  const { code, stderr } = await saga([...command, ...flags], { isTerminal: true })
  expect([code, stderr]).toEqual([0, expect.stringMatching(/^[^\n]*restarted[^\n]*\n$/)])
  expect(await repeated()).toEqual(expected)
})

test.for([
  [RESTART, '1, 3\n', ['credit', 'charge']],
  [RESTART, '\n0\n4\n3-2\ncredit\n2-3\n', STEPS.slice(1)],
  [RETRY_ALL, ' ALL \n', STEPS],
  [RETRY_ALL, 'none\n', []],
] as const)('%j with --ask takes the answer %j', async ([command, stdin, expected]) => {
  const { saga, repeated } = await setUp()
  const { code, stdout, stderr } = await saga([...command, '--ask'], { stdin })
  expect([code, stdout]).toEqual([0, ''])
  expect(stderr).toContain(
    'were not compensated:\n\n  1  credit\n  2  mail, then\\u001b call\n  3  charge\n\n',
  )
  expect(stderr).not.toContain('warning')
  expect(await repeated()).toEqual(expected)
})

test.for([[RESTART], [RETRY_ALL]])(
  '%j changes nothing after Ctrl-C or the end of input',
  async ([command]) => {
    const { saga, repeated } = await setUp()
    const left = { code: 130, stdout: '', stderr: expect.stringMatching(/: \nnothing was restarted\n$/) }
    expect(await saga([...command!, '--ask'], { isTerminal: true })).toEqual(left)
    const interrupt = new AbortController()
    const stdin = new PassThrough().once('resume', () => interrupt.abort())
    expect(
      await saga([...command!, '--ask'], { isTerminal: true, stdin, interrupted: interrupt.signal }),
    ).toEqual(left)
    expect(await repeated()).toBeUndefined()
  },
)

test('a run without steps in doubt is restarted without a question', async () => {
  const { saga } = await setUp({ names: [] })
  expect(await saga([...RESTART, '--ask'])).toMatchObject({
    code: 0,
    stderr: 'order/a was restarted\n',
  })
  expect(await saga([...RESTART, '--ask'])).toMatchObject({ code: 1 })
})

test.for([
  [RESTART, false, ''],
  [RESTART, true, ''],
  [RETRY_ALL, true, ''],
  [[...RETRY_ALL, '--json'], true, '{"retried":1}\n'],
] as const)('%j in a script warns with the names of the steps', async ([command, isTerminal, stdout]) => {
  const { saga, repeated } = await setUp()
  const ran = await saga(command, { isTerminal })
  expect(ran).toMatchObject({ code: 0, stdout })
  expect(ran.stderr).toMatch(
    /^warning {2}.* steps credit, 'mail, then\\u001b call', charge\. .*--repeat STEP/,
  )
  expect(await repeated()).toEqual([])
})

test('a restart without a choice is refused if a later step may have reversed confirmed jobs', async () => {
  const { saga, repeated } = await setUp({ names: [], pay: 'jobs' })
  expect(await saga(RESTART)).toMatchObject({
    code: 64,
    stderr: expect.stringMatching(/pay \(its jobs were confirmed\).*--repeat-none/s),
  })
  expect((await saga([...RESTART, '--ask'], { stdin: 'none\n' })).stderr).toMatch(/1 {2}pay\n/)
  expect(await repeated()).toEqual([])
})

test('a step that cannot be kept is marked, and the refusal of its run names the flag', async () => {
  const { saga, repeated } = await setUp({ names: [], pay: 'child' })
  const { code, stderr } = await saga([...RETRY_ALL, '--ask'], { stdin: 'none\n' })
  expect(code).toBe(64)
  expect(stderr).toMatch(/1 {2}pay {2}cannot be kept: its child was removed\n.*run again with --repeat STEP/s)
  expect(JSON.parse((await saga([...RETRY_ALL, '--json'])).stderr).error.code).toBe('invalid')
  expect(await saga([...RETRY_ALL, '--ask'], { stdin: '1\n' })).toMatchObject({ code: 0 })
  expect(await repeated()).toEqual([])
})

test('mistakes in the flags are explained', async () => {
  const { saga } = await setUp()
  for (const [args, message] of [
    [[...RESTART, '--repeat', 'credit', '--repeat-none'], 'cannot be used with'],
    [[...RESTART, '--repeat-all', '--repeat-none'], 'cannot be used with'],
    [[...RESTART, '--repeat', ''], 'Give the name of a step'],
    [['retry-all', 'order', '--repeat-all'], 'need --from STEP'],
    [[...RETRY_ALL, '--from', 'credit'], 'leave out --from'],
  ] as const)
    expect(await saga(args, { isTerminal: true })).toMatchObject({
      code: 64,
      stderr: expect.stringContaining(message),
    })
  expect((await saga([...RESTART, '--repeat', 'credt'])).stderr).toMatch(
    /^warning {2}--repeat names the step credt,/,
  )
})

test.for([
  [
    ['retry', 'order/a'],
    ['--repeat', 'fee'],
  ],
  [['retry-all', 'order'], ['--repeat-all']],
] as const)('%j with --from repeats a confirmed step only with %j', async ([command, flags]) => {
  await using dure = await testDure({ logger: { warn() {}, error() {} } })
  let fees = 0
  const order = dure.saga('order', async (steps) => {
    await steps.step('quote', () => {})
    await steps.step('fee', (step) => dure.transact((tx) => tx.confirm(step, { result: ++fees })))
    await steps.step('ship', () => fees > 1 || Promise.reject(new Error('down')), { attempts: 1 })
  })
  await order.work()
  await order.start(undefined, { id: 'a' })
  await dure.advance(1_000)
  const args = ['saga', ...command, '--from', 'quote']
  expect((await commandOn(dure.store, args)).stderr).toMatch(/fee\s+\(confirmed\).*--repeat\s+STEP/s)
  expect((await commandOn(dure.store, [...args, ...flags])).code).toBe(0)
  await dure.advance(1_000)
  expect(fees).toBe(2)
})
