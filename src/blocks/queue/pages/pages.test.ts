import { expect, test, vi } from 'vitest'
import { testDure } from '../../../entries/testing.ts'
import { utf8 } from '../../../foundation/bytes.ts'
import type { KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import { pageName, pageText } from '../../../ports/key-value/outcome-page.ts'
import { recordingLogger } from '../../core/testing/recording-logger.ts'
import { partRange, rowKey } from '../job-rows.ts'
import { isPage } from './read-pages.ts'

const HOUR = 3_600_000
const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at)
const open = () => testDure({ logger: recordingLogger(), realWaitMs: 0 })
const rowsOf = (store: KeyValueStore) => Array.fromAsync(store.range(partRange('q', 'end')))
/** A thousand numbers share a bucket. */
const idOf = (number: number): string =>
  `0abcde${Math.floor(number / 1_000)}${String(number).padStart(5, '0')}9zzzzzzzz`
const outcomeOf = (number: number) => ({ id: idOf(number), json: `{"job":[1,2,1],"result":${number}}` })

async function putPage(store: KeyValueStore, some: readonly number[]): Promise<void> {
  const outcomes = some.map(outcomeOf)
  await store.put(rowKey('q', 'end', pageName(outcomes)), utf8(pageText(outcomes)))
}

/** Counts the pages whose values the store is asked for. */
function countPageReads(store: KeyValueStore): () => number {
  const [range, getMany] = [vi.spyOn(store, 'range'), vi.spyOn(store, 'getMany')]
  return () =>
    range.mock.calls.filter(([, options]) => options?.valueBytesMax !== 0).length +
    getMany.mock.calls.flatMap(([keys]) => keys).filter(isPage).length
}

test('a commit completes more jobs than it could write rows for', async () => {
  await using dure = await open()
  const queue = dure.queue<number>('q')
  await queue.addMany(numbers(120))
  const together = dure.sleep(1_000)
  await queue.work(() => together, { concurrency: 120 })
  await dure.advance(2_000)
  const rows = await rowsOf(dure.store)
  expect(rows.map(({ key }) => isPage(key))).toEqual([true, true])
  expect(rows[0]!.version).toBe(rows[1]!.version)
  await dure.advance(HOUR)
  expect(await rowsOf(dure.store)).toEqual([])
})

test.each([
  ['an idempotency key', {}, { idempotencyKey: (at: number) => idOf(at) }],
  ['a history', { history: true, keepMs: HOUR }, {}],
  ['a key and a delay', { key: () => 'a' }, { delayMs: 10 }],
  ['progress', {}, { name: 'reports' }],
  ['a retry', {}, { name: 'fails' }],
] as const)('a job with %s keeps its own row', async (_, options, addOptions) => {
  await using dure = await open()
  const queue = dure.queue<number>('q', options)
  await queue.addMany(numbers(8), addOptions)
  const together = dure.sleep(1_000)
  await queue.work(
    async (job) => {
      if (job.name === 'reports') await job.report(1)
      if (job.name === 'fails' && job.attempt === 1) throw new Error('no')
      await together
    },
    { concurrency: 8, backoffMs: 0 },
  )
  await dure.advance(60_000)
  expect((await rowsOf(dure.store)).map(({ key }) => isPage(key))).toEqual(numbers(8).map(() => false))
})

test('a search reads only the first page, and those whose key covers the id', async () => {
  await using dure = await open()
  for (let at = 0; at < 900; at += 3) await putPage(dure.store, [at + 1, at + 2])
  await putPage(dure.store, [3, 999])
  const pagesRead = countPageReads(dure.store)
  const resultOf = async (number: number) => (await dure.queue('q').get(idOf(number)).state())?.result
  expect([await resultOf(4), pagesRead()]).toEqual([4, 1])
  expect([await resultOf(3), pagesRead()]).toEqual([3, 3])
  expect([await resultOf(0), pagesRead()]).toEqual([undefined, 4])
})

test('a list merges overlapping pages and rows by id, from any cursor', async () => {
  await using dure = await open()
  const all = numbers(2_400)
  // Each bucket has more rows than one read of a list returns.
  for (const { id, json } of all.filter((at) => at % 5 < 3).map(outcomeOf))
    await dure.store.put(rowKey('q', 'end', id), utf8(json))
  const paged = all.filter((at) => at % 5 >= 3)
  const pages = Map.groupBy(paged, (at) => `${Math.floor(at / 50)} ${at % 3}`)
  for (const page of pages.values()) await putPage(dure.store, page.toReversed())
  const queue = dure.queue('q')
  const listed = await Array.fromAsync(queue.list())
  expect(listed.map(({ result }) => result)).toEqual(all)
  const pagesRead = countPageReads(dure.store)
  for (const at of [0, 3, 832, 833, 998, 999, 1_000, 1_904, 2_398, 2_399]) {
    const before = pagesRead()
    const next = await Array.fromAsync(queue.list({ after: listed[at]!.cursor, limit: 5 }))
    expect(next).toEqual(listed.slice(at + 1, at + 6))
    expect(pagesRead() - before).toBeLessThanOrEqual(16)
  }
})

test('one waiting caller opens one watch, and takes its result from the page that wakes it', async () => {
  await using dure = await open()
  const queue = dure.queue<number, number>('q')
  const jobs = await queue.addMany(numbers(16))
  const rounds = [dure.sleep(1_000), dure.sleep(2_000)]
  await queue.work(({ data }) => rounds[data >> 3]!.then(() => data), { concurrency: 8 })
  await dure.advance(100)
  const [watch, pagesRead] = [vi.spyOn(dure.store, 'watch'), vi.spyOn(dure.store, 'range')]
  let result: number | undefined
  void jobs[11]!.result().then((value) => (result = value))
  await dure.advance(2_500)
  expect(result).toBe(11)
  const isOfOutcomes = ([{ from }]: readonly [{ from: Uint8Array }, ...unknown[]]): boolean =>
    Buffer.from(from).includes('\0end\0')
  expect(watch.mock.calls.filter(isOfOutcomes)).toHaveLength(1)
  expect(pagesRead.mock.calls.filter(isOfOutcomes)).toEqual([])
  expect(await rowsOf(dure.store)).toHaveLength(2)
})

test('a job that has the id of an outcome in a page as its idempotency key takes its place', async () => {
  await using dure = await open()
  await putPage(dure.store, [1, 2, 3, 4])
  const queue = dure.queue<number, number>('q')
  const job = await queue.add(20, { idempotencyKey: idOf(2) })
  const results = async () => (await Array.fromAsync(queue.list())).map(({ result }) => result)
  const result = job.result()
  // A purge of other outcomes writes the page again.
  await dure.advance(10)
  await putPage(dure.store, [1, 2, 3, 4])
  await dure.advance(10)
  expect(await results()).toEqual([undefined, 1, 3, 4])
  await queue.work(({ data }) => data)
  expect(await result).toBe(20)
  expect(await results()).toEqual([1, 20, 3, 4])
})

test('a queue whose outcomes are all in pages refuses newestFirst without a history', async () => {
  await using dure = await open()
  await putPage(dure.store, [1, 2, 3, 4])
  await expect(Array.fromAsync(dure.queue('q').list({ newestFirst: true }))).rejects.toThrow(
    'needs a history',
  )
})
