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
    expect(costs()).toEqual([100, 5, 6])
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

test("invalid options are refused, and BullMQ's limiter is ignored with advice", () =>
  inVirtualTime(async (processes) => {
    const { work } = quotaOf(processes)
    const logger = recordingLogger()
    const { dure } = processes.start({ logger })
    for (const limiter of [undefined, RATE, dure, processes.start().dure.limiter('other', RATE)])
      await expect(work(dure, { limiter: limiter as never })).rejects.toThrow(
        'pass the result of dure.limiter',
      )
    await expect(work(dure, { cost: 5 as never })).rejects.toThrow('cost is 5')
    const batched = { size: 2, limiter: dure.limiter('tokens', RATE) }
    await expect(dure.queue('q').workMany(() => {}, batched)).rejects.toThrow('use queue.work')
    await work(dure, { limiter: { max: 1, duration: 1 } as never, cost: undefined })
    expect(logger.events()).toEqual(['unknown-option'])
  }))
