import { expect, test, vi } from 'vitest'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { countQueues } from './inspect.ts'
import { countJobs } from './job-counts.ts'

const numbers = (length: number): number[] => Array.from({ length }, (_, i) => i)

test('countQueues counts the queues in name order, whatever their first letter, and omits those of sagas', () =>
  inVirtualTime(async ({ start, runtime }) => {
    await using dure = start().dure
    await dure.queue('a').addMany(numbers(30))
    await dure.queue('Mail:welcome').add(1, { delayMs: 60_000 })
    await dure.saga('trip', async () => {}).start(undefined, { id: 't-1' })
    const ended = dure.queue<number>('c')
    const failing = await ended.add(1)
    await using _worker = await ended.work(() => Promise.reject(new Error('no')), { attempts: 1 })
    await expect(failing.result()).rejects.toThrow()
    await ended.pause()
    await ended.addMany([1, 2])

    const read = async (after?: string) =>
      (await Array.fromAsync(countQueues({ store: dure.store, runtime }, {}, after))).map(
        ({ name, waiting, delayed, failed, isPaused }) => [name, waiting, delayed, failed, isPaused],
      )
    expect(await read()).toEqual([
      ['Mail:welcome', 0, 1, 0, false],
      ['a', 30, 0, 0, false],
      ['c', 2, 0, 1, true],
    ])
    expect(await read('a')).toEqual([['c', 2, 0, 1, true]])
  }))

test('a count includes the jobs of keys, but not their other rows, also on a store without count', () =>
  inVirtualTime(async ({ start, runtime, retry }) => {
    await using dure = start().dure
    const { store } = dure
    const queue = dure.queue<number>('hooks', { key: (n) => `${n % 4}`, perKey: { concurrency: 1 } })
    await queue.addMany(numbers(8))
    await queue.add(8, { delayMs: 60_000 })
    const finished = Promise.withResolvers<void>()
    await using _worker = await queue.work(() => finished.promise, { concurrency: 10 })
    using _finish = { [Symbol.dispose]: finished.resolve }
    const expected = { waiting: 4, delayed: 1, running: 4, failed: 0 }
    await retry(async () => expect(await queue.count()).toMatchObject(expected))

    const scanning = { get: store.get.bind(store), range: store.range.bind(store) } as KeyValueStore
    expect(await countJobs({ store: scanning, runtime }, 'hooks')).toMatchObject(expected)
  }))

test('the store counts waiting, delayed and expired jobs without returning a row', () =>
  inVirtualTime(async ({ start, runtime }) => {
    await using dure = start().dure
    const queue = dure.queue('photos')
    const misleading = { expiresAt: 1, begun: 0, debounce: {} }
    for (const key of [undefined, 'acme']) {
      await queue.add(misleading, { key, priority: -9 })
      await queue.add(2, { key, expiresInMs: 1_000, priority: 9 })
      await queue.add(3, { key, expiresInMs: 60_000 })
      await queue.add(4, { key, delayMs: 60_000 })
    }
    await new Promise<void>((resolve) => runtime.timer(5_000, resolve))
    using count = vi.spyOn(dure.store as Required<KeyValueStore>, 'count')
    using range = vi.spyOn(dure.store, 'range')
    const { oldestWaitMs, ...counts } = await queue.count()
    expect(counts).toEqual({ waiting: 4, delayed: 2, retrying: 0, running: 0, failed: 0, isPaused: false })
    expect(Math.round(oldestWaitMs / 1_000)).toBe(5)
    expect(range).not.toHaveBeenCalled()
    const results = await Promise.all(count.mock.results.map(({ value }) => value))
    expect(results.flat(2).flatMap(({ rows }) => rows)).toEqual([])
  }))

test('a job without a delay is waiting, although the clock of its producer is ahead', () =>
  inVirtualTime(async ({ start, runtime }) => {
    await using dure = start().dure
    await dure.queue('photos').add(1)
    await dure.queue('photos').add(2, { delayMs: 1 })
    const clock = { ...runtime.clock, wallMs: () => runtime.clock.wallMs() - 60_000 }
    const behind = { store: dure.store, runtime: { ...runtime, clock } }
    expect(await countJobs(behind, 'photos')).toMatchObject({ waiting: 1, delayed: 1, oldestWaitMs: 0 })
  }))
