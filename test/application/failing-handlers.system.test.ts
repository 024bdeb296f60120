import { setTimeout } from 'node:timers/promises'
import { describe, expect, test } from 'vitest'
import { crashTest } from '../../src/proof/crash-test/crash-test.ts'
import { type TestDure, testDure } from '../../src/proof/test-dure/test-dure.ts'
import { DAY, fail, HOUR, MINUTE } from '../support/virtual-dure.ts'

const BUG = 'total is not a function'
const broken = (): never => fail(BUG)
const logger = { warn() {}, error() {} }

interface Scenario {
  readonly app: (dure: TestDure) => Promise<unknown>
  readonly start: (dure: TestDure) => Promise<{ result(options?: { waitMs: number }): Promise<unknown> }>
}

class Declined extends Error {}

function sagaScenario(
  define: (dure: TestDure) => ReturnType<typeof withStep>,
  others?: Scenario['app'],
): Scenario {
  return {
    app: async (dure) => [await others?.(dure), await define(dure).work()],
    start: (dure) => define(dure).start(1, { id: 'a' }),
  }
}

const withStep = (dure: TestDure) =>
  dure.saga<number, unknown>('order', (steps) => steps.step('charge', broken))
const withChild = (dure: TestDure) =>
  dure.saga<number, unknown>('batch', (steps) => steps.call('first', withStep(dure), 1))
const job: Scenario = {
  app: (dure) => dure.queue('mails').work(broken),
  start: (dure) => dure.queue('mails').add(1),
}

const SCENARIOS: Record<string, Scenario> = {
  'a job': job,
  'a step': sagaScenario(withStep),
  'a compensation': sagaScenario((dure) =>
    dure.saga<number, unknown>(
      'order',
      async (steps) => {
        await steps.step('charge', () => 1, { undo: broken })
        throw new Declined()
      },
      { undoOn: [Declined] },
    ),
  ),
  'a job of a saga': sagaScenario(
    (dure) => dure.saga<number, unknown>('order', (steps) => steps.jobs('send', dure.queue('mails'), [1])),
    job.app,
  ),
  'a step of a child': sagaScenario(withChild, (dure) => withStep(dure).work()),
}

const failure = { message: expect.stringContaining(BUG), cause: { message: expect.stringContaining(BUG) } }

describe.each(Object.entries(SCENARIOS))(
  'a test of %s that always throws ends with that error',
  (_, { app, start }) => {
    test.each([0, 2 * DAY])('if it awaits the result after %i ms', async (durationMs) => {
      await using dure = await testDure({ logger })
      await app(dure)
      const work = await start(dure)
      if (durationMs > 0) await dure.advance(durationMs)
      await expect(work.result()).rejects.toMatchObject(failure)
    })

    test('in a crash test', async () => {
      const run = async (dure: TestDure): Promise<unknown> => (await start(dure)).result()
      const error = await crashTest({ app, run, check: () => true }).catch((thrown: Error) => thrown)
      expect((error as Error).message.split('\n')[0]).toContain(BUG)
    })
  },
)

test('an event whose handler always throws holds up neither drain, advance nor close', async () => {
  const dure = await testDure({ logger })
  const topic = dure.topic('orders')
  await topic.subscribe('billing', broken)
  await topic.publish(1)
  await dure.drain()
  expect((await dure.health()).workers).toMatchObject([{ error: expect.stringContaining(BUG) }])
  await dure.advance(DAY)
  expect(await Array.fromAsync(topic.deadLetters('billing'))).toHaveLength(1)
  await topic.publish(2)
  await dure.close({ whenIdle: true })
})

test('a result that is awaited while the test moves the clock survives the failed attempts', async () => {
  await using dure = await testDure({ logger })
  const queue = dure.queue<number, string>('mails')
  await queue.work(({ attempt }) => (attempt < 3 ? broken() : 'sent'))
  const result = (await queue.add(1)).result()
  await dure.advance(MINUTE)
  expect(await result).toBe('sent')
})

test.for([
  ['a job of a saga', HOUR, /the job \S+-0 of mails is being retried/],
  ['a step of a child', HOUR, /the child saga order\/a\/first is being retried/],
  ['a step of a child', 2 * DAY, /the child saga order\/a\/first waits for an operator/],
] as const)(
  'the timeout of a result names %s that has failed for %i ms',
  async ([name, durationMs, work]) => {
    await using dure = await testDure({ logger })
    const { app, start } = SCENARIOS[name]!
    await app(dure)
    const run = await start(dure)
    await dure.advance(durationMs)
    const result = run.result({ waitMs: 0 })
    await expect(result).rejects.toMatchObject(failure)
    await expect(result).rejects.toThrow(work)
  },
)

test('a stalled test is told that the retries of its run have ended', async () => {
  await using dure = await testDure({ logger })
  await withStep(dure).work()
  const run = await withStep(dure).start(1, { id: 'a' })
  await dure.advance(2 * DAY)
  await expect(run.result()).rejects.toThrow('is not retried any more, and waits for an operator')
})

test('a failing job does not reject the result of a slow job, or of a run with a slow compensation', async () => {
  await using dure = await testDure({ logger })
  await job.app(dure)
  await job.start(dure)
  const slow = (): Promise<string> => setTimeout(800, 'done')
  await dure.queue<number, string>('images').work(slow)
  expect(await (await dure.queue('images').add(1)).result()).toBe('done')
  const saga = dure.saga(
    'order',
    async (steps) => {
      await steps.step('charge', () => 1, { undo: slow })
      throw new Declined()
    },
    { undoOn: [Declined] },
  )
  await saga.work()
  await expect((await saga.start(null, { id: 'a' })).result()).rejects.toMatchObject({ code: 'undone' })
})

test('a test that asks a failing run ends with that error', async () => {
  await using dure = await testDure({ logger })
  await withStep(dure).work()
  await expect((await withStep(dure).start(1, { id: 'a' })).ask('total')).rejects.toThrow(BUG)
})
