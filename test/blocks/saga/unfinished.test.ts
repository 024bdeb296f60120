import { expect, test } from 'vitest'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { undoAlways } from '../../../src/blocks/saga/testing/undo-always.ts'
import type { Step, Steps } from '../../../src/entries/index.ts'
import { type TestDure, testDure } from '../../../src/entries/testing.ts'

const MINUTE = 60_000
const bug = (): never => {
  throw new Error('a bug')
}

async function started(body: (steps: Steps, dure: TestDure) => unknown) {
  const logger = recordingLogger()
  const dure = await testDure({ logger })
  const saga = dure.saga('s', (steps) => body(steps, dure), undoAlways)
  const worker = await saga.work()
  const run = await saga.start(null, { id: 'x' })
  await dure.advance(1_000)
  let current = worker
  /** Replaces the worker, so that a run which waits in its memory is replayed. */
  const restartWorker = async () => {
    await current.close()
    current = await saga.work()
  }
  return { dure, logger, saga, worker, run, restartWorker, [Symbol.asyncDispose]: () => dure.close() }
}

test.for([
  { afterMs: 0, inTransaction: false, expected: 0 },
  { afterMs: 0, inTransaction: true, expected: 0 },
  { afterMs: 2 * MINUTE, inTransaction: false, expected: 50 },
])('timers stop when a run is cancelled: %o', async ({ afterMs, inTransaction, expected }) => {
  const fees: number[] = []
  await using app = await started(async (steps) => {
    let fee = 0
    await steps.step('pay', () => {}, { undo: () => fees.push(fee) === 1 && bug() })
    await steps.sleep('cooling-off period', MINUTE)
    fee = 50
    await steps.receive('delivery')
  })
  const { dure, run } = app
  await app.worker.close()
  await dure.advance(afterMs)
  await (inTransaction ? dure.transact((tx) => run.cancel('no', { tx })) : run.cancel())
  await dure.advance(2 * MINUTE)
  await app.saga.work()
  await dure.advance(MINUTE)
  expect(fees).toEqual([expected, expected])
})

test.for([true, false])('timers stop when the function ends (throws: %s)', async (throws) => {
  const seen = new Set<boolean>()
  await using app = await started(async (steps) => {
    let isLate = false
    void steps.sleep('deadline', MINUTE).then(() => (isLate = true))
    const undo = ({ attempt }: Step) => seen.add(isLate) && attempt < 12 && bug()
    await steps.step('pay', () => {}, { undo })
    if (throws) bug()
  })
  await app.dure.advance(2 * MINUTE)
  await app.run.cancel()
  await app.dure.advance(15 * MINUTE)
  expect([...seen]).toEqual([false])
})

const added: Record<string, (steps: Steps, dure: TestDure) => Promise<unknown>> = {
  'a sleep': (steps) => steps.sleep('added', 60 * MINUTE),
  'a receive': (steps) => steps.receive('added'),
  'a step': (steps) => steps.step('added', bug, { undo: bug }),
  'a fan-out': (steps, dure) => steps.jobs('added', dure.queue('q'), [1]),
}

test.for(Object.keys(added))(
  'a compensation waits for a rollback if a deploy has added %s before the completed step',
  async (name) => {
    let isNew = false
    let refunds = 0
    await using app = await started(async (steps, dure) => {
      if (isNew) await added[name]!(steps, dure)
      await steps.step('pay', () => {}, { undo: () => refunds++ })
      await steps.sleep('wait', MINUTE)
    })
    isNew = true
    await app.restartWorker()
    await app.dure.advance(2 * MINUTE)
    await app.run.cancel()
    await app.dure.advance(MINUTE)
    const { state, error } = (await app.run.state())!
    expect([state, refunds]).toEqual(['stuck', 0])
    expect(error).toContain('the compensation stops at the new step added before it is back at the step pay')
    isNew = false
    await app.dure.advance(2 * MINUTE)
    expect([(await app.run.state())?.state, refunds]).toEqual(['undone', 1])
  },
)

async function withCoolingOff(steps: Steps, fees: number[]): Promise<void> {
  let fee = 0
  await steps.step('pay', () => {}, { undo: () => fees.push(fee) })
  await steps.sleep('cooling-off period', MINUTE)
  fee = 50
  await steps.receive('delivery')
}

test('a release that lacks one undo does not end a sleep early for the others', async () => {
  const fees: number[] = []
  let isNew = false
  await using app = await started(async (steps) => {
    if (!isNew) await steps.step('reserve', () => {}, { undo: () => {} })
    await withCoolingOff(steps, fees)
  })
  isNew = true
  await app.restartWorker()
  await app.run.cancel()
  await app.dure.advance(MINUTE)
  expect([(await app.run.state())?.state, fees]).toEqual(['stuck', [0]])
})

test('the timers of a suspended child stop when its parent is cancelled', async () => {
  const fees: number[] = []
  const child = (dure: TestDure) => dure.saga('child', (steps) => withCoolingOff(steps, fees))
  await using app = await started((steps, dure) => steps.call('child', child(dure), null))
  const worker = await child(app.dure).work()
  await app.dure.advance(1_000)
  await Promise.all([worker.close(), app.worker.close()])
  await app.run.cancel()
  for (const saga of [app.saga, child(app.dure)]) await app.dure.advance(2 * MINUTE).then(() => saga.work())
  await app.dure.advance(MINUTE)
  expect(fees).toEqual([0])
})

const waits: Record<string, (steps: Steps, dure: TestDure) => Promise<unknown>> = {
  'a sleep': (steps) => steps.sleep('wait', MINUTE),
  'a message': (steps) => steps.receive('wait'),
  jobs: (steps, dure) => steps.jobs('wait', dure.queue('q'), [1]),
  'other code': (_, dure) => dure.sleep(100),
}

test.for(Object.keys(waits))('a function that returns while a callback awaits %s is logged', async (name) => {
  await using app = await started((steps, dure) => {
    void waits[name]!(steps, dure).then(() => steps.step('mail', bug))
  })
  expect(app.logger.events()).toEqual(['step-abandoned', ...(name === 'jobs' ? ['work-abandoned'] : [])])
})

test('the losers of a race, including a shared deadline, are not logged', async () => {
  await using app = await started(async (steps) => {
    const deadline = steps.sleep('deadline', MINUTE)
    await steps.race('first', {
      a: () => deadline,
      b: () => steps.receive('b'),
      c: () => steps.sleep('c', 5),
    })
    await steps.sleep('replay', 2 * MINUTE)
  })
  await app.dure.advance(3 * MINUTE)
  expect([(await app.run.state())?.state, app.logger.events()]).toEqual(['done', []])
})

test('a run waits for code that has the branch which won its race', async () => {
  let branch = 'paid'
  await using app = await started(async (steps) => {
    const { name } = await steps.race('answer', { [branch]: () => 1, late: () => steps.receive('late') })
    await steps.sleep('wait', MINUTE)
    return name === branch
  })
  branch = 'payment'
  await app.restartWorker()
  await app.dure.advance(5 * MINUTE)
  expect(await app.run.state()).toMatchObject({ state: 'stuck', error: expect.stringContaining('"paid"') })
  branch = 'paid'
  await app.dure.advance(5 * MINUTE)
  expect(await app.run.result()).toBe(true)
})

test.for([
  ['failing', 'jobs'],
  ['failing', 'child'],
  ['receive', 'step'],
  ['receive', 'sleep'],
  ['sleep', 'receive'],
  ['failing', 'receive'],
] as const)('an unfinished step may change from %s to %s', async ([before, after]) => {
  let kind: typeof before | typeof after = before
  const child = (dure: TestDure) => dure.saga('child', (steps) => steps.sleep('wait', MINUTE))
  await using app = await started((steps, dure) =>
    ({
      failing: () => steps.step('a', bug, { backoffMs: MINUTE }),
      receive: () => steps.receive('a'),
      sleep: () => steps.sleep('a', MINUTE),
      step: () => steps.step('a', () => {}),
      jobs: () => steps.jobs('a', dure.queue('q'), [1], { delayMs: MINUTE }),
      child: () => steps.call('a', child(dure), null),
    })[kind](),
  )
  kind = after
  await app.restartWorker()
  await child(app.dure).work()
  await app.dure.queue('q').work(() => {})
  await app.run.send('wake')
  await app.dure.advance(5 * MINUTE)
  if (after === 'receive') await app.run.send('a').then(() => app.dure.drain())
  expect(await app.run.state()).toMatchObject({ state: 'done' })
})
