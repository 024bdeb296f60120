import { expect, test } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { type TestDure, testDure } from '../../entries/testing.ts'
import { text, utf8 } from '../../foundation/bytes.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import type { Steps } from '../saga/steps.ts'
import { undoAlways } from '../saga/testing/undo-always.ts'

const DAY_MS = 86_400_000
const key = 'acme'
const setUp = () => testDure({ logger: recordingLogger() })
const fail = () => Promise.reject(new Error('down'))
const untilAborted = ({ signal }: { readonly signal: AbortSignal }): Promise<never> =>
  new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))

async function rowsWith({ store }: Dure, word = key): Promise<string[]> {
  const rows = await Array.fromAsync(store.range(prefixRange(utf8('+'))))
  return rows.map((row) => `${text(row.key)} = ${text(row.value)}`).filter((row) => row.includes(word))
}

async function eraseWithin(dure: TestDure, durationMs: number) {
  const erasing = Promise.allSettled([dure.erase({ key })])
  await dure.advance(durationMs)
  const [settled] = await erasing
  if (settled.status === 'rejected') throw settled.reason
  return settled.value
}

test('without a worker, it deletes waiting work, schedules and controls, and nothing of another key', async () => {
  await using dure = await setUp()
  const [saga, queue] = [dure.saga<string>('trip', () => {}), dure.queue<string>('mails', { history: {} })]
  for (const key of ['acme', 'globex']) {
    await saga.start(key, { id: key, key })
    await saga.get(key).send('note', key)
    await queue.add(key, { key, idempotencyKey: key })
    await queue.add(key, { key, uniqueKey: key, delayMs: DAY_MS })
    await queue.add(key, { key, debounce: { key, delayMs: 1_000 } })
    await queue.schedules.put(key, { everyMs: 60_000 }, key, { key })
    await queue.key(key).setLimits({ concurrency: 2 })
    await saga.key(key).pause()
  }
  const others = await rowsWith(dure, 'globex')
  expect(await dure.erase({ key })).toEqual({ runs: 1, jobs: 3, schedules: 1 })
  expect(await rowsWith(dure)).toEqual([])
  expect(await rowsWith(dure, 'globex')).toEqual(others)
  expect(await dure.erase({ key })).toEqual({ runs: 0, jobs: 0, schedules: 0 })
})

test.each([1.5, 3.5, 20])('on day %d, it ends a child that continues after losing a race', async (days) => {
  await using dure = await setUp()
  let reminders = 0
  const remind = async (steps: Steps) => {
    for (let day = 1; day <= 90; day++) {
      await steps.step(`remind ${day}`, () => void reminders++, { undo: () => void reminders++ })
      await steps.sleep(`wait ${day}`, DAY_MS)
    }
  }
  // The child has no key, so only its parent, or later that parent's tombstone, leads to it.
  const approval = dure.saga('approval', remind, { key: () => undefined })
  const review = dure.saga('review', (steps) =>
    steps.race('answer', {
      approved: () => steps.call('approval', approval, key, { ifAbandoned: 'continue' }),
      late: () => steps.sleep('deadline', 2 * DAY_MS),
    }),
  )
  await Promise.all([approval.work(), review.work()])
  await review.start(key, { id: 'doc-1', key })
  await dure.advance(days * DAY_MS)
  const before = reminders
  await dure.erase({ key })
  expect(await rowsWith(dure, 'doc-1')).toEqual([])
  await dure.advance(30 * DAY_MS)
  expect(reminders).toBe(before)
})

test.each<[string, (steps: Steps) => unknown]>([
  ['runs a step', (steps) => steps.step('x', untilAborted)],
  ['waits in memory', (steps) => steps.sleep('x', 30_000)],
  ['retries a step', (steps) => steps.step('x', fail)],
  ['is stuck', (steps) => steps.step('x', fail, { attempts: 1 })],
])('a parent is not compensated when its child %s', async (_, rest) => {
  await using dure = await setUp()
  let refunds = 0
  const charge = (steps: Steps) => steps.step('charge', () => key, { undo: () => void refunds++ })
  const child = dure.saga('a-plan', (steps) => charge(steps).then(() => rest(steps)))
  const parent = dure.saga(
    'b-account',
    (steps) => charge(steps).then(() => steps.call('plan', child, undefined)),
    undoAlways,
  )
  await Promise.all([child.work(), parent.work()])
  await parent.start(key, { id: 'a', key })
  await dure.advance(2_000)
  expect(await eraseWithin(dure, 5_000)).toMatchObject({ runs: 2 })
  await dure.advance(DAY_MS)
  expect([refunds, await rowsWith(dure)]).toEqual([0, []])
})

test('it ends jobs that add their successors', async () => {
  await using dure = await setUp()
  const queues = [dure.queue('a'), dure.queue('b')]
  let runs = 0
  for (const [at, queue] of queues.entries())
    await queue.work(async () => {
      runs++
      await dure.sleep(300)
      await queues[1 - at]!.add(key, { key })
    })
  await queues[0]!.add(key, { key })
  await dure.advance(1_000)
  await eraseWithin(dure, 5_000)
  const before = runs
  expect(await rowsWith(dure)).toEqual([])
  await dure.advance(DAY_MS)
  expect(runs).toBe(before)
})

test('it deletes dead letters, and the idempotency keys that failed attempts have saved', async () => {
  await using dure = await setUp()
  const write = (idempotencyKey: string) => dure.transact(() => key, { idempotencyKey }).then(fail)
  const queue = dure.queue('mails')
  await queue.work((job) => write(job.id))
  await queue.add(key, { key })
  await queue.add(key, { key, attempts: 1 })
  const saga = dure.saga('trip', (steps) => steps.step('x', (step) => write(step.key)))
  await saga.work()
  await saga.start(key, { id: 'a', key })
  await dure.advance(2_000)
  expect(await rowsWith(dure, '\0saved\0')).toHaveLength(3)
  await queue.pause()
  expect(await dure.erase({ key })).toMatchObject({ runs: 1, jobs: 2 })
  expect(await rowsWith(dure, '\0saved\0')).toEqual([])
  expect(await queue.count()).toMatchObject({ failed: 0, delayed: 0 })
})

test.each(['job', 'step', 'job of a fan-out'])(
  'it rejects for as long as a %s ignores its signal',
  async (kind) => {
    await using dure = await setUp()
    const { promise, resolve } = Promise.withResolvers<void>()
    const queue = dure.queue<string>('mails', { key: (data) => (data === 'fan-out' ? undefined : data) })
    const saga = dure.saga<string, unknown>('trip', (steps) =>
      kind === 'step' ? steps.step('x', () => promise) : steps.jobs('x', queue, ['fan-out']),
    )
    await Promise.all([queue.work(() => promise), saga.work()])
    await (kind === 'job' ? queue.add(key) : saga.start(key, { id: 'a', key }))
    await dure.advance(1_000)
    for (let attempt = 1; attempt <= 2; attempt++)
      await expect(eraseWithin(dure, 92_000)).rejects.toMatchObject({
        code: 'not-acquired',
        outcome: 'unknown',
        message: expect.stringMatching(/within 90000 ms, because .*(mails|trip).*signal aborts/),
      })
    resolve()
    await eraseWithin(dure, 2_000)
    expect(await rowsWith(dure)).toEqual([])
  },
)

test('a parent with another key learns that its child was stopped, and does not start it again', async () => {
  await using dure = await setUp()
  let starts = 0
  const child = dure.saga<string>(
    'bill',
    (steps) => steps.step('charge', () => void starts++).then(() => steps.receive('never')),
    { key: (customer) => customer },
  )
  const parent = dure.saga('batch', (steps) => steps.call('one', child, key).catch(({ cause }) => cause.code))
  const workers = await Promise.all([child.work(), parent.work()])
  const run = await parent.start(undefined, { id: 'a' })
  await dure.advance(120_000)
  await Promise.all(workers.map((worker) => worker.close()))
  expect(await dure.erase({ key })).toMatchObject({ runs: 1 })
  await Promise.all([child.work(), parent.work()])
  await dure.advance(DAY_MS)
  expect([await run.result(), starts]).toEqual(['stopped', 1])
})

test.each([
  [undefined],
  [{}],
  [{ key: undefined }],
  [{ key: '' }],
  [{ key: 7 }],
  [{ key, queue: 'mails' }],
  [{ key, dryRun: true }],
  [{ key, waitMs: -1 }],
])('it refuses %j, and changes nothing', async (options) => {
  await using dure = await setUp()
  await dure.queue('mails').add(key, { key })
  const before = await rowsWith(dure, '')
  await expect(dure.erase(options as never)).rejects.toMatchObject({ code: 'invalid' })
  expect(await rowsWith(dure, '')).toEqual(before)
})
