import { expect } from 'vitest'
import type { Dure } from '../../src/entries/index.ts'
import { EMPTY, latch } from '../support/block-suites/queue-suite.ts'
import { eventually, waitMs } from '../support/waiting.ts'
import { mixedBlobsAndRepairs } from './mixed-blobs-and-repairs.ts'
import { mixedKeys } from './mixed-keys.ts'
import { mixedNamesAndStops } from './mixed-names-and-stops.ts'
import { mixedQuestionsAndTags } from './mixed-questions-and-tags.ts'

const JOBS = 200
const CONCURRENCY = 5

/** What a client of the previous release and one of today experience while both work on one queue and one saga. */
export async function mixedWorkers(released: Dure, today: Dure): Promise<void> {
  await shareBacklog(released, today)
  await shareDeadLetters(released, today)
  await mixedKeys(released, today)
  await mixedBlobsAndRepairs(released, today)
  await mixedNamesAndStops(released, today)
  await mixedQuestionsAndTags(released, today)
}

/** Without a fault, no handler may be called twice. */
async function shareBacklog(...clients: readonly Dure[]): Promise<void> {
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
  for (const queue of queues)
    expect(await queue.count()).toMatchObject({
      running: 2 * CONCURRENCY,
      waiting: JOBS / 2 - 2 * CONCURRENCY,
    })
  gate.open()
  jobs.push(...(await add(JOBS / 2, JOBS)))
  const results = await Promise.all(jobs.map((job) => job.result({ waitMs })))
  await workers.disposeAsync()
  for (const numbers of [results, handled])
    expect(numbers.sort((left, right) => left - right)).toEqual(Array.from({ length: JOBS }, (_, n) => n))
  for (const queue of queues) expect(await queue.count()).toMatchObject(EMPTY)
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
