import { expect, test } from 'vitest'
import { text, utf8 } from '../../foundation/bytes.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'

const debounce = { key: 'doc-1', delayMs: 2_000, delayMsMax: 5_000 }

test.each([undefined, 'tenant'])(
  'a burst with the key %s runs once, with the last data, and all callers get its result',
  (key) =>
    inVirtualTime(async ({ start, sleep, runtime }) => {
      const { dure, store } = start()
      const queue = dure.queue<number, number[]>('index', {
        key: () => undefined,
        perKey: { concurrency: 1 },
      })
      const startMs = runtime.clock.wallMs()
      await using _worker = await queue.work(({ data, attempt }) => [
        data,
        attempt,
        Math.round((runtime.clock.wallMs() - startMs) / 100),
      ])
      const added = []
      for (const data of [1, 2, 3]) {
        added.push(await queue.add(data, { debounce, key }))
        await sleep(1_000)
      }
      expect(added.map(({ isDuplicate }) => isDuplicate)).toEqual([false, true, true])
      expect(await queue.get(added[0]!.id).state()).toMatchObject({ state: 'delayed', data: 3 })
      for (const job of added) expect(await job.result()).toEqual([3, 1, 40])
      await sleep(1_000)
      const kinds = []
      for await (const row of store.range(prefixRange(utf8('+queue\0'))))
        kinds.push(text(row.key).split('\0')[2])
      expect(kinds).toEqual(['consumer', 'end', 'limits'])
    }),
)

test('under constant adds a job runs every delayMsMax, never beside its predecessor, and last with the last data', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const runs: number[] = []
    let running = 0
    const handler = async ({ data }: { data: number }) => {
      expect(++running).toBe(1)
      runs.push(data)
      await sleep(runs.length === 2 ? 12_000 : 100)
      running--
    }
    const open = () => start().dure.queue<number>('index')
    await using _first = await open().work(handler, { concurrency: 5, attempts: 1 })
    await using _second = await open().work(handler, { concurrency: 5, attempts: 1 })
    const queue = open()
    for (let data = 0; data < 30; data++) await queue.add(data, { debounce }).then(() => sleep(990))
    await sleep(10_000)
    expect(runs).toEqual([5, 11, 23, 29])
  }))

test('adds in one transaction are merged too', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const queue = dure.queue<number>('index')
    const runs: number[] = []
    await using _worker = await queue.work(({ data }) => void runs.push(data))
    for (const pair of [
      [1, 2],
      [3, 4],
    ])
      await dure.transact((tx) => pair.forEach((data) => void tx.add(queue, data, { debounce })))
    await sleep(10_000)
    expect(runs).toEqual([4])
  }))

test('a retry keeps its data if its successor is cancelled before it is due, which frees the key', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const queue = start().dure.queue<number>('index')
    const runs: number[] = []
    await using _worker = await queue.work(
      ({ data }) => (runs.push(data) === 1 ? Promise.reject(new Error('down')) : undefined),
      {
        backoffMs: 10_000,
      },
    )
    await queue.add(1, { debounce })
    await sleep(3_000)
    await queue.get((await queue.add(2, { debounce })).id).cancel()
    await sleep(10_000)
    await (await queue.add(3, { debounce })).result()
    expect(runs).toEqual([1, 1, 3])
  }))

test('tenants that use the same debounce key are not merged', () =>
  inVirtualTime(async ({ start }) => {
    const queue = start().dure.queue<string, string>('index', { key: (tenant) => tenant })
    const added = [await queue.add('a', { debounce }), await queue.add('b', { debounce })]
    await using _worker = await queue.work(({ key, data }) => `${key} ${data}`)
    expect(await Promise.all(added.map((job) => job.result()))).toEqual(['a a', 'b b'])
  }))

test('a job that is claimed but may still be postponed is counted as it is listed', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure, store, kill } = start()
    const queue = start().dure.queue<number>('index')
    const { id } = await queue.add(1, { debounce })
    const commit = store.commit.bind(store)
    let isHeld = false
    // Holds back the commit that makes the data final.
    store.commit = (transaction, options) => {
      isHeld ||= transaction.operations.some(({ key }) => text(key).includes('debounce\0run'))
      return isHeld ? new Promise(() => {}) : commit(transaction, options)
    }
    await dure.queue('index').work(() => {})
    await sleep(3_000)
    expect(isHeld).toBe(true)
    expect((await queue.get(id).state())?.state).toBe('waiting')
    expect(await queue.count()).toMatchObject({ waiting: 1, running: 0 })
    kill()
  }))

test.for([
  ['just after the start goes only to the successor', 0, [0, 1]],
  ['just before the start goes only to that job', 1, [1, 2]],
  ['before every commit does not starve the job', 50, [4, 5]],
] as const)('a debounced add %s', ([, conflicts, expected]) =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure, store } = start()
    const queue = start().dure.queue<number>('index')
    const runs: number[] = []
    let adds = 0
    const add = () => queue.add(adds++, { debounce: { key: 'doc-1', delayMs: 0 } })
    const commit = store.commit.bind(store)
    let hasStarted = false
    store.commit = async (transaction, options) => {
      if (hasStarted || !transaction.operations.some(({ key }) => text(key).includes('debounce\0run')))
        return commit(transaction, options)
      if (adds <= conflicts) await add()
      const result = await commit(transaction, options)
      hasStarted = result.committed
      if (hasStarted) await add()
      return result
    }
    await add()
    await dure.queue<number>('index').work(({ data }) => void runs.push(data))
    await sleep(3_000)
    expect(runs).toEqual(expected)
  }),
)
