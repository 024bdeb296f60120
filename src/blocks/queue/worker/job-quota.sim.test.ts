import { expect, test, vi } from 'vitest'
import type { Dure } from '../../../app/dure.ts'
import { DureError } from '../../../foundation/errors.ts'
import { inVirtualTime, type Processes } from '../../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../core/testing/recording-logger.ts'
import type { WorkOptions } from '../job-handler.ts'

const RATE = { count: 100, perMs: 60_000 }

/** Workers whose jobs cost their data, and have one brief attempt. */
function quotaOf({ runtime }: Processes) {
  const starts: { readonly cost: number; readonly atMs: number }[] = []
  const firstMs = runtime.clock.monotonicMs()
  const work = (dure: Dure, options: WorkOptions<number> = {}, queue = dure.queue<number>('q')) =>
    queue.work(({ data }) => void starts.push({ cost: data, atMs: runtime.clock.monotonicMs() - firstMs }), {
      limiter: dure.limiter('tokens', RATE),
      cost: (data) => data,
      attempts: 1,
      timeoutMs: 50,
      ...options,
    })
  return { starts, work, costs: () => starts.map(({ cost }) => cost) }
}

test('500 jobs run once each on three processes, within the quota and close to it', () =>
  inVirtualTime(async (processes) => {
    const { starts, work } = quotaOf(processes)
    await processes
      .start()
      .dure.queue('q')
      .addMany(Array.from({ length: 500 }, (_, i) => 1 + (i % 5)))
    for (const concurrency of [1, 10, 50]) await work(processes.start().dure, { concurrency })
    await processes.sleep(15.5 * RATE.perMs)
    expect(starts).toHaveLength(500)
    for (const { atMs } of starts) {
      const period = starts.filter((each) => each.atMs >= atMs && each.atMs < atMs + RATE.perMs)
      expect(period.reduce((sum, { cost }) => sum + cost, 0)).toBeLessThanOrEqual(RATE.count)
    }
  }))

test('a job that needs the whole quota starts within a period, despite the small jobs of another process', () =>
  inVirtualTime(async (processes) => {
    const { starts, work } = quotaOf(processes)
    const [small, large] = [processes.start().dure, processes.start().dure]
    await Promise.all([work(small), work(large, {}, large.queue('large'))])
    await large.queue('large').add(100, { delayMs: 22_000 })
    for (let i = 0; i < 30; i++) await Promise.all([small.queue('q').add(1), processes.sleep(5_000)])
    expect(starts.find(({ cost }) => cost === 100)?.atMs).toBeLessThan(22_000 + RATE.perMs)
    expect(starts).toHaveLength(31)
  }))

test('a crash uses no attempt of a waiting job, and blocks the limiter only briefly', () =>
  inVirtualTime(async (processes) => {
    const { costs, work } = quotaOf(processes)
    const { dure, kill } = processes.start()
    await dure.queue('q').addMany([100, 5, 6])
    await work(dure, { concurrency: 3 })
    await processes.sleep(10)
    kill()
    await work(processes.start().dure)
    await processes.sleep(RATE.perMs + 11_000)
    // The dead worker held only the first waiting job, so the other is claimed before that one is recovered.
    expect(costs()).toEqual([100, 6, 5])
  }))

test.for(['queue', 'key'])('jobs that have waited still keep to the perSecond of their %s', (scope) =>
  inVirtualTime(async (processes) => {
    const { starts, work } = quotaOf(processes)
    const limit = { perSecond: 0.5 }
    for (let i = 0; i < 3; i++) {
      const { dure } = processes.start()
      const queue = dure.queue<number>('q', scope === 'key' ? { key: () => 'a', perKey: limit } : {})
      await queue.addMany(i === 0 ? [100] : [1, 1, 1])
      await work(dure, { concurrency: 5, ...(scope === 'queue' && limit) }, queue)
    }
    await processes.sleep(RATE.perMs + 11_000)
    expect(starts).toHaveLength(7)
    for (let i = 1; i < 7; i++) expect(starts[i]!.atMs - starts[i - 1]!.atMs).toBeGreaterThan(1_998)
  }),
)

test('while the limiter cannot be read, jobs wait and the worker reports it', () =>
  inVirtualTime(async (processes) => {
    const { costs, work } = quotaOf(processes)
    const logger = recordingLogger()
    const { dure, store } = processes.start({ logger })
    await store.put(Buffer.from('+limiter\0tokens\0jobs'), Buffer.from('?'))
    await work(dure)
    await dure.queue('q').add(1)
    await processes.sleep(30_000)
    expect([costs(), (await dure.health()).isHealthy]).toEqual([[], false])
    expect(logger.entries[0]?.message).toContain('cannot use the limiter tokens')
    await dure.limiter('tokens', RATE).reset('jobs')
    await processes.eventually(async () => costs(), [1])
  }))

test('each job runs once, whichever commit loses its response', async () => {
  for (let lost = 1; lost <= 16; lost++)
    await inVirtualTime(async (processes) => {
      const { costs, work } = quotaOf(processes)
      const { dure, store } = processes.start()
      await dure.queue('q').addMany([60, 70])
      const commit = store.commit.bind(store)
      let commits = 0
      vi.spyOn(store, 'commit').mockImplementation(async (...request) => {
        const result = await commit(...request)
        if (++commits === lost) throw new DureError('timeout', 'no response', { outcome: 'unknown' })
        return result
      })
      await work(dure)
      await processes.sleep(2.5 * RATE.perMs)
      expect(costs()).toEqual([60, 70])
    })
})

test('an invalid limiter or cost is refused', () =>
  inVirtualTime(async (processes) => {
    const { work } = quotaOf(processes)
    const { dure } = processes.start()
    for (const limiter of [undefined, RATE, dure, processes.start().dure.limiter('other', RATE)])
      await expect(work(dure, { limiter: limiter as never })).rejects.toThrow(
        'pass the result of dure.limiter',
      )
    await expect(work(dure, { cost: 5 as never })).rejects.toThrow('cost is 5')
    const batched = { size: 2, limiter: dure.limiter('tokens', RATE) }
    await expect(dure.queue('q').workMany(() => {}, batched)).rejects.toThrow('use queue.work')
  }))

test.for(['key', 'queue'])(
  'small jobs of another %s use the units that large jobs leave, and do not delay them',
  (scope) =>
    inVirtualTime(async (processes) => {
      const { costs, work } = quotaOf(processes)
      const { dure } = processes.start()
      const large = dure.queue<number>('q', { key: String, perKey: { concurrency: 2 } })
      const small = scope === 'key' ? large : dure.queue<number>('small')
      await large.addMany(Array(10).fill(60))
      for (const queue of new Set([large, small])) await work(dure, { concurrency: 5 }, queue)
      await processes.sleep(1_000)
      await small.addMany(Array(20).fill(10))
      await processes.sleep(2 * RATE.perMs + 2_000)
      expect(costs()).toEqual(Array(3).fill([60, 10, 10, 10, 10]).flat())
    }),
)

test('a raised count takes effect at once, although the previous worker died while it waited', () =>
  inVirtualTime(async (processes) => {
    const { costs, work } = quotaOf(processes)
    for (const count of [100, 200]) {
      const { dure, kill } = processes.start()
      await dure.queue('q').addMany(count === 100 ? [100, 5] : [6])
      await work(dure, { limiter: dure.limiter('daily', { count, perMs: 86_400_000 }) })
      await processes.sleep(30_000)
      kill()
    }
    expect(costs()).toEqual([100, 6, 5])
  }))

test.for([
  ['throws', (): Promise<number> => Promise.reject(new Error('503')), [1]],
  ['hangs', () => new Promise<number>(() => {}), [1]],
  ['is invalid', () => Number.NaN, [1]],
  ['can never fit', (): number => 101, []],
] as const)('only a cost that can never fit is not retried: one that %s', ([, first, ran]) =>
  inVirtualTime(async (processes) => {
    const { costs, work } = quotaOf(processes)
    const { dure } = processes.start()
    let calls = 0
    await work(dure, { attempts: 2, cost: () => (calls++ === 0 ? first() : 1) })
    await dure.queue('q').add(1)
    await processes.sleep(5_000)
    expect(costs()).toEqual(ran)
  }),
)

test("a worker without the limiter's role leaves its jobs to others, and is unhealthy until it gets the role", () =>
  inVirtualTime(async (processes) => {
    const { costs, work } = quotaOf(processes)
    const { dure, store } = processes.start()
    const commit = store.commit.bind(store)
    const refusing = vi.spyOn(store, 'commit').mockImplementation(async (transaction, options) => {
      if (
        transaction.comparisons?.some((each) => 'key' in each && Buffer.from(each.key).includes('+limiter'))
      )
        throw new DureError('forbidden', 'no role')
      return commit(transaction, options)
    })
    await dure.queue('q').addMany([1, 2])
    await work(dure)
    await processes.sleep(1_000)
    const other = await work(processes.start().dure)
    await processes.sleep(120_000)
    expect([costs(), (await dure.health()).isHealthy]).toEqual([[1, 2], false])
    await other.close()
    refusing.mockRestore()
    await dure.queue('q').add(3)
    await processes.sleep(120_000)
    expect([costs(), (await dure.health()).isHealthy]).toEqual([[1, 2, 3], true])
  }))

test.for([
  ['fits starts at once', 10, { key: 'b' }, 0],
  ['must wait takes turns with them', 61, { key: 'b' }, 2],
  ['has a higher priority goes first', 61, { key: 'a', priority: 1 }, 1],
] as const)('behind the waiting jobs of a key, a job that %s', ([, cost, options, period]) =>
  inVirtualTime(async (processes) => {
    const { starts, work } = quotaOf(processes)
    const { dure } = processes.start()
    const queue = dure.queue<number>('q', { perKey: { concurrency: 5 } })
    await queue.addMany(Array(10).fill(60), { key: 'a' })
    await work(dure, { concurrency: 5 }, queue)
    await processes.sleep(500)
    await queue.add(cost, options)
    await processes.sleep(10 * RATE.perMs + 1_000)
    expect(starts.find((each) => each.cost === cost)?.atMs).toBeLessThan(period * RATE.perMs + 1_000)
    expect(starts).toHaveLength(11)
  }),
)

test('a key that was held back uses all units as soon as they return', () =>
  inVirtualTime(async (processes) => {
    const { starts, work } = quotaOf(processes)
    const { dure } = processes.start()
    await dure.queue('q').addMany(Array(70).fill(5), { key: 'a' })
    for (const each of [dure, processes.start().dure]) await work(each, { concurrency: 3 })
    await processes.sleep(2 * RATE.perMs + 500)
    expect(starts).toHaveLength(60)
  }))

test('a job that waits for units is listed, counted and cleared as waiting', () =>
  inVirtualTime(async (processes) => {
    const { costs, work } = quotaOf(processes)
    const { dure } = processes.start()
    const queue = dure.queue('q')
    const [, second] = await queue.addMany([60, 61])
    await work(dure)
    await processes.sleep(1_000)
    expect(await queue.get(second!.id).state()).toMatchObject({ state: 'waiting', attempts: 0 })
    expect(await queue.count()).toMatchObject({ waiting: 1, running: 0 })
    expect(await queue.clear()).toBe(1)
    await processes.sleep(RATE.perMs)
    expect(costs()).toEqual([60])
  }))

test('a waiting job of a distant worker is not starved by a nearer one that shares its perSecond', () =>
  inVirtualTime(async (processes) => {
    const { costs, work } = quotaOf(processes)
    const [far, near] = [processes.start(), processes.start()]
    const commit = far.store.commit.bind(far.store)
    vi.spyOn(far.store, 'commit').mockImplementation(async (...request) => {
      await processes.sleep(20)
      return commit(...request)
    })
    await near.dure.limiter('tokens', RATE).take('jobs', { cost: 100 })
    await near.dure.queue('q').addMany([2, ...Array(40).fill(1)], { key: 'a' })
    await work(far.dure, { perSecond: 1 })
    await processes.sleep(500)
    await work(near.dure, { perSecond: 1, concurrency: 3 })
    await processes.sleep(RATE.perMs + 10_000)
    expect(costs().slice(0, 3)).toContain(2)
  }))

test('a higher priority waits for only one job without a key, whatever the concurrency', () =>
  inVirtualTime(async (processes) => {
    const { costs, work } = quotaOf(processes)
    const { dure } = processes.start()
    await dure.queue('q').addMany([60, 61, 62, 63, 64])
    await work(dure, { concurrency: 5 })
    await processes.sleep(500)
    await dure.queue('q').add(99, { priority: 1 })
    await processes.sleep(5 * RATE.perMs + 1_000)
    expect(costs()).toEqual([60, 61, 99, 62, 63, 64])
  }))

test('a worker that claimed one job at a time fills its slots when the units return', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const handler = vi.fn(() => sleep(1_000))
    await dure.queue('q').addMany(Array(50).fill(0))
    await dure
      .queue('q')
      .work(handler, { limiter: dure.limiter('tokens', RATE), cost: () => 5, concurrency: 20 })
    await sleep(RATE.perMs + 500)
    expect(handler).toHaveBeenCalledTimes(40)
  }))

test('a quota per second is used in full, although costs take time to compute', () =>
  inVirtualTime(async (processes) => {
    const { starts, work } = quotaOf(processes)
    const { dure } = processes.start()
    await dure.queue('q').addMany(Array(200).fill(1))
    await work(dure, {
      limiter: dure.limiter('requests', { count: 20, perMs: 1_000 }),
      cost: (data) => processes.sleep(400).then(() => data),
      concurrency: 10,
      timeoutMs: 1_000,
    })
    await processes.sleep(8_000)
    expect(starts).toHaveLength(160)
  }))

test.for([undefined, 'a'])('a job whose cost takes longer to compute is not starved (key: %s)', (key) =>
  inVirtualTime(async (processes) => {
    const { costs, work } = quotaOf(processes)
    const { dure } = processes.start()
    await dure.queue('q').addMany([60, 99, ...Array(20).fill(60)], { key })
    await work(dure, { concurrency: 4, cost: (data) => processes.sleep(data / 3).then(() => data) })
    await processes.sleep(5 * RATE.perMs)
    expect(costs()).toContain(99)
  }),
)
