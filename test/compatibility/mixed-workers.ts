import { expect } from 'vitest'
import type { Dure } from '../../src/entries/index.ts'
import { EMPTY, latch } from '../support/block-suites/queue-suite.ts'
import type { Commit } from '../support/releases/release.ts'
import { eventually, waitMs } from '../support/waiting.ts'
import { mixedBlobsAndRepairs } from './mixed-blobs-and-repairs.ts'
import { mixedKeys } from './mixed-keys.ts'
import { mixedNamesAndStops } from './mixed-names-and-stops.ts'
import { mixedQuestionsAndTags } from './mixed-questions-and-tags.ts'

const JOBS = 200
const CONCURRENCY = 5

/** What a client of a release and one of today experience while both work on one queue and one saga. */
export async function mixedWorkers(commit: Commit, released: Dure, today: Dure): Promise<void> {
  await shareBacklog(commit, released, today)
  await shareDeadLetters(released, today)
  if (commit === 'df238f8') {
    await leaveKeyedJobs(released, today)
    await sendToRunningSagas(released, today)
    return
  }
  await mixedKeys(released, today)
  if (commit === '3f3a729') return
  await mixedBlobsAndRepairs(released, today)
  if (commit === 'd0fd73ef') return
  await mixedNamesAndStops(released, today)
  if (commit !== 'e9567fdc') await mixedQuestionsAndTags(released, today)
}

/** Without a fault, no handler may be called twice. */
async function shareBacklog(commit: Commit, ...clients: readonly Dure[]): Promise<void> {
  const queues = clients.map((dure) => dure.queue<number, number>('backlog'))
  const add = async (from: number, to: number) => {
    const numbers = Array.from({ length: to - from }, (_, i) => from + i)
    const added = await Promise.all(
      queues.map((queue, at) => queue.addMany(numbers.filter((n) => n % 2 === at))),
    )
    return added.flat()
  }
  const jobs = await add(0, JOBS / 2)
  const handled: number[] = []
  await using workers = new AsyncDisposableStack()
  using gate = latch()
  const handler = async ({ data }: { readonly data: number }) => {
    handled.push(data)
    await gate.opened
    return data
  }
  for (const queue of queues) workers.use(await queue.work(handler, { concurrency: CONCURRENCY }))
  await eventually(() => handled.length).toEqual(2 * CONCURRENCY)
  // `df238f8` claims jobs differently, and each version counts only the claims of its own kind as running.
  const running = commit === 'df238f8' ? CONCURRENCY : 2 * CONCURRENCY
  expect(await queues[0]!.count()).toMatchObject({ running, waiting: JOBS / 2 - 2 * CONCURRENCY })
  expect(await queues[1]!.count()).toMatchObject({ running, waiting: JOBS / 2 - running })
  gate.open()
  jobs.push(...(await add(JOBS / 2, JOBS)))
  const results = await Promise.all(jobs.map((job) => job.result({ waitMs })))
  await workers.disposeAsync()
  for (const numbers of [results, handled])
    expect(numbers.sort((left, right) => left - right)).toEqual(Array.from({ length: JOBS }, (_, n) => n))
  for (const queue of queues) expect(await queue.count()).toMatchObject(EMPTY)
}

/** An old worker neither runs nor counts a job with a key, so it cannot exceed `perKey`. */
async function leaveKeyedJobs(released: Dure, today: Dure): Promise<void> {
  const old = released.queue<string, string>('keyed')
  const next = today.queue<string, string>('keyed', { key: (tenant) => tenant, perKey: { concurrency: 1 } })
  const keyed = await next.add('acme')
  await using _old = await old.work(() => 'old')
  expect(await (await old.add('acme')).result({ waitMs })).toBe('old')
  expect([await old.count(), await next.count()]).toMatchObject([EMPTY, { waiting: 1 }])
  await using _next = await next.work(() => 'today')
  expect(await old.result(keyed.id, { waitMs })).toBe('today')
}

/** Each version replays the dead letters of the other. */
async function shareDeadLetters(released: Dure, today: Dure): Promise<void> {
  const [old, next] = [released.queue<number, number>('dead'), today.queue<number, number>('dead')]
  const failWith = async (queue: typeof old) => {
    await using _worker = await queue.work(() => Promise.reject(new Error('no')), { attempts: 1 })
    await eventually(() => next.count()).toMatchObject({ ...EMPTY, failed: 2 })
  }
  const jobs = [await old.add(1), await next.add(2)]
  await failWith(old)
  expect(await next.replayDeadLetters()).toBe(2)
  await failWith(next)
  for await (const letter of old.deadLetters()) expect(await letter.replay()).toBe(true)
  await using _worker = await next.work(({ data }) => data)
  expect(await Promise.all(jobs.map((job) => job.result({ waitMs })))).toEqual([1, 2])
}

/** An old client does not find the queue row of a saga that a new worker has claimed, or that has a key. */
async function sendToRunningSagas(released: Dure, today: Dure): Promise<void> {
  const started = new Set<string>()
  let gate = latch()
  const [old, next] = [released, today].map((dure) =>
    dure.saga('held', async (steps) => {
      await steps.step('work', () => started.add(steps.id) && gate.opened)
      return steps.receive<string>('note')
    }),
  )
  const refusal = { code: 'overloaded', retryable: true }
  {
    await using _worker = await old!.work()
    using _open = gate
    const run = await next!.start(undefined, { id: 'on-old' })
    await eventually(() => started.has(run.id)).toEqual(true)
    await run.send('note', 'from today')
    gate.open()
    expect(await run.result({ waitMs })).toBe('from today')
  }
  gate = latch()
  await using _worker = await next!.work()
  using _open = gate
  const run = await old!.start(undefined, { id: 'on-new' })
  await eventually(() => started.has(run.id)).toEqual(true)
  await expect(run.send('note', 'refused')).rejects.toMatchObject(refusal)
  await expect(run.cancel()).rejects.toMatchObject(refusal)
  expect(await run.state()).toMatchObject({ state: 'running' })
  gate.open()
  await eventually(() => run.state()).toMatchObject({ state: 'waiting' })
  await run.send('note', 'sent again')
  expect(await run.result({ waitMs })).toBe('sent again')

  const keyed = await next!.start(undefined, { id: 'keyed', key: 'acme' })
  await eventually(() => keyed.state()).toMatchObject({ state: 'waiting' })
  await expect(old!.get(keyed.id).send('note', 'refused')).rejects.toMatchObject(refusal)
  await keyed.send('note', 'from today')
  expect(await old!.get(keyed.id).result({ waitMs })).toBe('from today')
}
