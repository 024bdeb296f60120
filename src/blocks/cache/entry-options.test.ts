import { expect, test, vi } from 'vitest'
import { DureError } from '../../foundation/errors.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { readPage } from '../core/rows/read-pages.ts'
import { inVirtualTime, type Processes } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import type { CacheOptions } from './cache-options.ts'
import { rowsOf } from './cache-rows.ts'

const DAY_MS = 86_400_000
const HOUR_MS = 3_600_000
const tags = ['tea']

function spawn({ start }: Processes, options: Partial<CacheOptions<unknown>> = {}) {
  const { dure, store } = start({ logger: recordingLogger() })
  return { store, cache: dure.cache('prices', { ttlMs: 60_000, ...options }) }
}

/** Returns the numbers of reads, scans and commits that `run` sends. */
async function requestsOf(store: KeyValueStore, run: () => Promise<unknown>): Promise<number[]> {
  const spies = (['getMany', 'range', 'commit'] as const).map((method) =>
    vi.spyOn(store as Required<KeyValueStore>, method),
  )
  await run()
  const counts = spies.map(({ mock }) => mock.calls.length)
  for (const spy of spies) spy.mockRestore()
  return counts
}

test.for([20, 5_000, HOUR_MS])('a value is fresh for its own ttlMs of %d', (ttlMs) =>
  inVirtualTime(async (processes) => {
    const caches = [spawn(processes, { localMs: 20 * DAY_MS }).cache, spawn(processes).cache]
    await caches[0]!.set('a', 1, { ttlMs })
    await caches[0]!.getOrCompute('b', () => 1, { ttlMs, tags })
    const values = () => Promise.all(caches.flatMap((cache) => [cache.get('a'), cache.get('b')]))
    await processes.sleep(ttlMs - 10)
    expect(await values()).toEqual([1, 1, 1, 1])
    await processes.sleep(20)
    expect(await values()).toEqual(Array(4).fill(undefined))
  }),
)

test('a refresh keeps the ttlMs and the tags of its call, and an invalidated value is not served as stale', () =>
  inVirtualTime(async (processes) => {
    const { cache } = spawn(processes, { staleMs: DAY_MS })
    const lookUp = (value: number) => cache.getOrCompute('a', () => value, { ttlMs: 1_000, tags })
    await lookUp(1)
    await processes.sleep(1_500)
    expect(await lookUp(2)).toBe(1)
    await processes.sleep(1_500)
    expect(await cache.get('a')).toBeUndefined()
    await cache.invalidate({ tags })
    expect(await lookUp(3)).toBe(3)
  }))

test('a tag lasts as long as its longest-lived value, and then expires', () =>
  inVirtualTime(async (processes) => {
    const { cache, store } = spawn(processes)
    await cache.set('short', 1, { tags })
    await cache.set('long', 1, { tags, ttlMs: HOUR_MS })
    await cache.set('short too', 1, { tags })
    expect(await cache.get('short')).toBe(1)
    await processes.sleep(HOUR_MS - 1_000)
    expect(await cache.get('long')).toBe(1)
    await processes.sleep(2 * HOUR_MS)
    expect(await readPage(store, rowsOf('prices', 'tag'), {})).toEqual([])
  }))

test('extending a tag does not undo its invalidation', () =>
  inVirtualTime(async (processes) => {
    const [a, b] = [spawn(processes), spawn(processes)]
    await a.cache.set('old', 1, { tags })
    const commit = a.store.commit.bind(a.store)
    vi.spyOn(a.store, 'commit').mockImplementationOnce((...args) =>
      b.cache.invalidate({ tags }).then(() => commit(...args)),
    )
    await a.cache.set('new', 1, { tags, ttlMs: DAY_MS })
    expect([await b.cache.get('old'), await b.cache.get('new')]).toEqual([undefined, 1])
  }))

test('after an invalidation, one new computation serves all processes without waiting for the old one', () =>
  inVirtualTime(async (processes) => {
    const caches = [0, 1, 2].map(() => spawn(processes).cache)
    const slow = (delayMs: number, value: string) => vi.fn(() => processes.sleep(delayMs).then(() => value))
    const old = caches[0]!.getOrCompute('a', slow(30_000, 'old'), { tags })
    await processes.sleep(1_000)
    await caches[1]!.invalidate({ tags })
    const compute = slow(1_000, 'new')
    const values = Promise.all(caches.map((cache) => cache.getOrCompute('a', compute, { tags })))
    expect(await Promise.race([values, processes.sleep(2_000)])).toEqual(['new', 'new', 'new'])
    expect([compute.mock.calls.length, await old, await caches[0]!.get('a')]).toEqual([1, 'old', 'new'])
  }))

test('a value that lacks a tag of the call is a miss', () =>
  inVirtualTime(async (processes) => {
    const { cache } = spawn(processes, { localMs: 60_000 })
    await cache.getOrCompute('a', () => 1)
    expect(await cache.getOrCompute('a', () => 2, { tags })).toBe(2)
    expect(await cache.getOrCompute('a', () => 3)).toBe(2)
  }))

test('a caller that has waited for an untagged computation of its own process still waits for another process', () =>
  inVirtualTime(async (processes) => {
    const [a, b] = [spawn(processes).cache, spawn(processes).cache]
    const compute = vi.fn(() => processes.sleep(3_000).then(() => 1))
    const untagged = a.getOrCompute('a', compute)
    await processes.sleep(1_000)
    await Promise.all([untagged, ...[b, a].map((cache) => cache.getOrCompute('a', compute, { tags }))])
    expect(compute).toHaveBeenCalledTimes(2)
  }))

test('in an outage, a value with tags is computed instead of being served from memory', () =>
  inVirtualTime(async (processes) => {
    const { cache, store } = spawn(processes, { localMs: 60_000 })
    await cache.getOrCompute('a', () => 1, { tags })
    vi.spyOn(store, 'getMany').mockRejectedValue(new DureError('unavailable', 'down'))
    vi.spyOn(store, 'get').mockRejectedValue(new DureError('unavailable', 'down'))
    for (const value of [2, 3]) expect(await cache.getOrCompute('a', () => value, { tags })).toBe(value)
    expect(cache.stats().bypasses).toBe(2)
  }))

test('the requests of a call do not depend on the number of values with its tag', () =>
  inVirtualTime(async (processes) => {
    const { cache, store } = spawn(processes)
    await Promise.all(Array.from({ length: 500 }, (_, i) => cache.set(`${i}`, i, { tags })))
    expect(await requestsOf(store, () => cache.set('plain', 1))).toEqual([0, 0, 1])
    expect(await requestsOf(store, () => cache.get('plain'))).toEqual([1, 0, 0])
    expect(await requestsOf(store, () => cache.set('tagged', 1, { tags }))).toEqual([1, 0, 1])
    expect(await requestsOf(store, () => cache.get('tagged'))).toEqual([2, 0, 0])
    expect(await requestsOf(store, () => cache.invalidate({ tags }))).toEqual([0, 0, 1])
    expect(await cache.get('499')).toBeUndefined()
  }))

test('invalid options are refused', () =>
  inVirtualTime(async (processes) => {
    const { cache } = spawn(processes, { staleMs: DAY_MS })
    const many = Array.from({ length: 129 }, (_, i) => `${i}`)
    for (const options of [
      { ttlMs: 0 },
      { ttlMs: '5' },
      { ttlMs: 365 * DAY_MS },
      { tags: 'tea' },
      { tags: [7] },
      { tags: many },
    ]) {
      await expect(cache.set('a', 1, options as never)).rejects.toMatchObject({ code: 'invalid' })
      await expect(cache.getOrCompute('a', () => 1, options as never)).rejects.toMatchObject({
        code: 'invalid',
      })
    }
    for (const options of [undefined, 'tea', {}, { tag: undefined }, { tag: '' }, { tags: [undefined] }])
      await expect(cache.invalidate(options as never)).rejects.toMatchObject({ code: 'invalid' })
    await cache.invalidate({ tags: [] })
  }))

test('a stale value keeps its tags when a caller without tags refreshes it', () =>
  inVirtualTime(async (processes) => {
    const { cache } = spawn(processes, { staleMs: HOUR_MS })
    await cache.set('a', 'stale', { tags, ttlMs: 1_000 })
    await processes.sleep(2_000)
    await cache.getOrCompute('a', () => 'fresh')
    await processes.eventually(() => cache.get('a'), 'fresh')
    await cache.invalidate({ tags })
    expect(await cache.get('a')).toBeUndefined()
  }))
