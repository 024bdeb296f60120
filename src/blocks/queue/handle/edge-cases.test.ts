import { expect, test } from 'vitest'
import { text, utf8 } from '../../../foundation/bytes.ts'
import type { KeyValueStore, Transaction } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { inVirtualTime, slowSchema } from '../../core/testing/in-virtual-time.ts'
import { DATA_BYTES_MAX, partRange } from '../job-rows.ts'

const DAY_MS = 86_400_000
const debounce = { key: 'doc', delayMs: 1_000 }
const never = (): Promise<never> => new Promise(() => {})

async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = []
  for await (const item of items) found.push(item)
  return found
}

const kindsIn = async (store: KeyValueStore): Promise<string[]> => [
  ...new Set(
    (await all(store.range(prefixRange(utf8('+queue\0'))))).map(({ key }) => text(key).split('\0')[2]!),
  ),
]

/** Calls `before` for each commit of the store, and waits for it. */
function intercept(store: KeyValueStore, before: (request: Transaction) => unknown): void {
  const commit = store.commit.bind(store)
  store.commit = async (request, options) => {
    await before(request)
    return commit(request, options)
  }
}

const writes = ({ operations }: Transaction, kind: string, part: string): boolean =>
  operations.some((operation) => operation.kind === kind && text(operation.key).includes(part))

test('debounce is refused together with expiresInMs, which would drop later adds', () =>
  inVirtualTime(async ({ start }) => {
    const adding = start().dure.queue('index').add(1, { debounce, expiresInMs: 5_000 })
    await expect(adding).rejects.toThrow('both debounce and expiresInMs')
  }))

test.each([
  [0, false],
  [1, false],
  [1, true],
])(
  'clearing a debounced job that died while starting, with %i successors (tx: %s), leaks no row',
  (successors, isInTransaction) =>
    inVirtualTime(async ({ start, sleep }) => {
      const [{ dure, store }, dying] = [start(), start()]
      const queue = dure.queue('index', { keepMs: 0 })
      intercept(dying.store, async (request) => {
        if (!writes(request, 'delete', 'debounce\0data')) return
        if (!writes(request, 'delete', 'debounce\0next')) await never()
        // Conflicts make the job start in two commits.
        await queue.add(1, { debounce: { ...debounce, delayMs: 0 } })
      })
      await dying.dure.queue('index').work(never)
      await queue.add(1, { debounce })
      await sleep(2_000)
      dying.kill()
      if (isInTransaction) await dure.transact((tx) => tx.add(queue, 2, { debounce }))
      else if (successors > 0) await queue.add(2, { debounce })
      await sleep(30_000)
      expect(await queue.clear()).toBe(1 + successors)
      await sleep(600_000)
      expect(await kindsIn(store)).toEqual([])
    }),
)

test('a debounced job that a worker is postponing is not running, and clear cancels it', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const [queue, worker] = [start().dure.queue('index'), start()]
    intercept(worker.store, (request) => writes(request, 'put', '\0used\0') && sleep(500))
    const runs: unknown[] = []
    await using _worker = await worker.dure.queue('index').work(({ data }) => void runs.push(data))
    const { id } = await queue.add(1, { debounce })
    await sleep(900)
    await queue.add(2, { debounce })
    await sleep(300)
    expect(await all(queue.list({ state: 'delayed' }))).toMatchObject([{ id, attempts: 0, data: 2 }])
    expect(await queue.clear()).toBe(1)
    await sleep(5_000)
    expect(runs).toEqual([])
  }))

test('a debounced job that later adds have postponed is listed as delayed, and retry makes it due', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const queue = start().dure.queue('index')
    const job = queue.get((await queue.add(1, { debounce })).id)
    await sleep(5_000)
    await queue.add(2, { debounce })
    expect(await all(queue.list({ state: 'delayed' }))).toMatchObject([{ id: job.id }])
    expect(await job.retry()).toBe(true)
    expect(await job.state()).toMatchObject({ state: 'waiting', data: 2 })
  }))

test('a successor that waits an hour for its predecessor polls less and less often', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure, store } = start()
    const queue = dure.queue<number>('index')
    let polls = 0
    intercept(store, (request) => (polls += Number(writes(request, 'put', '\0used\0'))))
    await using _worker = await queue.work(({ data }) => sleep(data), { concurrency: 2 })
    await queue.add(3_600_000, { debounce })
    await sleep(2_000)
    await (await queue.add(0, { debounce })).result({ waitMs: 3_631_000 })
    expect(polls).toBeLessThan(200)
  }))

test('a debounce key recovers if its job no longer exists', () =>
  inVirtualTime(async ({ start }) => {
    const { dure, store } = start()
    const queue = dure.queue<number, number>('index')
    await queue.add(1, { debounce })
    for (const { key } of await all(store.range(partRange('index', 'job')))) await store.delete(key)
    await using _worker = await queue.work(({ data }) => data)
    expect(await (await queue.add(2, { debounce })).result({ waitMs: 5_000 })).toBe(2)
  }))

test.each([undefined, 0])(
  'a process with keepMs %s keeps a cancellation for the keepMs of the producer',
  (keepMs) =>
    inVirtualTime(async ({ start, sleep }) => {
      const queue = start().dure.queue('exports', { keepMs: 7 * DAY_MS })
      const other = start().dure.queue('exports', { keepMs })
      const jobs = await queue.addMany([1, 2])
      await other.get(jobs[0]!.id).cancel()
      await other.clear()
      await sleep(2 * 3_600_000)
      for (const { id } of jobs) expect(await queue.get(id).state()).toMatchObject({ state: 'cancelled' })
    }),
)

test.each([60_000, 0])(
  'with keepMs %i, watch waits for the handler of a confirmed job, which may still report',
  (keepMs) =>
    inVirtualTime(async ({ start, sleep }) => {
      const { dure, store } = start()
      const queue = dure.queue<number, string>('exports', { keepMs })
      const { id } = await queue.add(1)
      const watched = all(start().dure.queue('exports').get(id).watch())
      await using _worker = await queue.work(async (job) => {
        await dure.transact(async (tx) => {
          tx.confirm(job)
          await job.report(50)
        })
        await sleep(1_000)
        await job.report(100)
        return 'file.csv'
      })
      const last = (await watched).at(-1)
      expect(last).toMatchObject({ state: 'done', ...(keepMs > 0 && { result: 'file.csv', progress: 100 }) })
      await sleep(keepMs + 1_000)
      expect(await kindsIn(store)).toEqual(['consumer'])
    }),
)

test('a handler does not start if the worker was closed while a schema read its data', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    await dure.queue('slow').add(1)
    let runs = 0
    const queue = dure.queue('slow', { schema: slowSchema(() => sleep(1_000)) })
    const worker = await queue.work(() => void runs++)
    await sleep(100)
    await worker.close({ timeoutMs: 0 })
    await sleep(2_000)
    expect([runs, await queue.count()]).toMatchObject([0, { waiting: 1 }])
  }))

test('errors that quote binary data fit beside the largest job data', () =>
  inVirtualTime(async ({ start }) => {
    const queue = start().dure.queue<string>('hooks')
    await using _worker = await queue.work(
      () => {
        throw Object.assign(new Error('\u0001'.repeat(2_000)), { stack: '한'.repeat(4_000) })
      },
      { attempts: 11, backoffMs: 0 },
    )
    const job = await queue.add('x'.repeat(DATA_BYTES_MAX - 2), { key: '\u0001'.repeat(256) })
    await expect(job.result({ waitMs: 10_000 })).rejects.toMatchObject({ code: 'job-failed' })
  }))

test.each([0, 1_000])(
  'cancelling one job of a batch that runs for %i ms more costs the others no attempt',
  (restMs) =>
    inVirtualTime(async ({ start, sleep }) => {
      const { dure } = start()
      const queue = dure.queue<number>('mails')
      const [first, ...others] = await queue.addMany([1, 2, 3])
      const batches: number[][] = []
      await using _worker = await queue.workMany(
        async (jobs) => {
          batches.push(jobs.map(({ data }) => data))
          await queue.get(first!.id).cancel()
          if (restMs > 0) await sleep(restMs)
          for (const { signal } of jobs) signal.throwIfAborted()
          await dure.transact((tx) => tx.confirm(jobs))
        },
        { size: 3, attempts: 1, waitMs: 100 },
      )
      for (const job of others) await job.result()
      expect(batches.map((batch) => batch.toSorted())).toEqual([
        [1, 2, 3],
        [2, 3],
      ])
    }),
)

test('the largest batch can report progress and be confirmed', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure, store } = start()
    const queue = dure.queue<number>('mails', { keepMs: 60_000 })
    const added = await queue.addMany(Array.from({ length: 60 }, (_, i) => i))
    await using _worker = await queue.workMany(
      async (jobs) => {
        await Promise.all(jobs.map((job) => job.report('sent')))
        await dure.transact((tx) => tx.confirm(jobs))
      },
      { size: 60, attempts: 1 },
    )
    for (const job of added) await job.result()
    expect(await queue.get(added[0]!.id).state()).toMatchObject({ state: 'done', progress: 'sent' })
    await sleep(61_000)
    expect(await kindsIn(store)).toEqual(['consumer'])
  }))
