import { expect, test } from 'vitest'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { type CountedQueue, countQueues, sampleQueues } from './inspect.ts'

test('countQueues agrees with queue.count, and a partial count of one queue does not affect the next', () =>
  inVirtualTime(async ({ start, runtime }) => {
    await using dure = start().dure
    const { store } = dure
    for (let i = 0; i < 30; i++) await dure.queue('a').add(i, { idempotencyKey: `${i}` })
    await dure.queue('b').add(1, { delayMs: 60_000 })
    const ended = dure.queue<number>('c')
    const jobs = await ended.addMany(Array.from({ length: 30 }, (_, i) => i))
    await using _worker = await ended.work(
      (job) => {
        if (job.data === 7) throw new Error('no')
      },
      { attempts: 1 },
    )
    await Promise.allSettled(jobs.map((job) => job.result()))
    await ended.pause()
    await ended.add(1)
    await ended.add(2)

    const read = async (options: { limit: number; after?: string }) => {
      const found: CountedQueue[] = []
      for await (const queue of countQueues({ store, runtime }, options)) found.push(queue)
      return found
    }
    const whole = await read({ limit: 100 })
    for (const { name, isPart, oldestWaitMs: _, ...counts } of whole) {
      const { oldestWaitMs: _, ...alone } = await dure.queue(name).count()
      expect([name, isPart, counts]).toEqual([name, false, alone])
    }
    expect(
      whole.map(({ name, waiting, delayed, failed, isPaused }) => [name, waiting, delayed, failed, isPaused]),
    ).toEqual([
      ['a', 30, 0, 0, false],
      ['b', 0, 1, 0, false],
      ['c', 2, 0, 1, true],
    ])
    expect((await read({ limit: 10 })).map(({ name, waiting, isPart }) => [name, waiting, isPart])).toEqual([
      ['a', 10, true],
      ['b', 0, false],
      ['c', 2, false],
    ])
    expect((await read({ limit: 10, after: 'a' })).map(({ name }) => name)).toEqual(['b', 'c'])
  }))

test('the bounded counts of the dashboard and the metrics count the jobs of keys, but not their other rows', () =>
  inVirtualTime(async ({ start, runtime, retry }) => {
    await using dure = start().dure
    const { store } = dure
    const queue = dure.queue<number>('hooks', { key: (n) => `${n % 4}`, perKey: { concurrency: 1 } })
    await queue.addMany([0, 1, 2, 3, 4, 5, 6, 7])
    await queue.add(8, { delayMs: 60_000 })
    const finished = Promise.withResolvers<void>()
    await using _worker = await queue.work(() => finished.promise, { concurrency: 10 })
    using _finish = { [Symbol.dispose]: finished.resolve }
    const expected = { waiting: 4, delayed: 1, running: 4, failed: 0 }
    await retry(async () => expect(await queue.count()).toMatchObject(expected))

    const context = { store, runtime }
    const limits = { queuesMax: 10, rowsMax: 100, perQueue: { limit: 6, bytesMax: 1e6 } }
    expect(await sampleQueues(context, limits, {})).toMatchObject([expected])
    expect((await countQueues(context, { limit: 6 }).next()).value).toMatchObject({
      ...expected,
      isPart: false,
    })
  }))
