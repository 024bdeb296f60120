import { expect, test, vi } from 'vitest'
import { inVirtualTime } from '../../core/testing/in-virtual-time.ts'
import { kindOf } from '../job-rows.ts'

const numbers = (length: number): number[] => Array.from({ length }, (_, i) => i)

test.each([1, 40])(
  'the jobs of %i paused keys are waiting, but do not count toward the oldest wait',
  (count) =>
    inVirtualTime(async ({ start, sleep }) => {
      const queue = start().dure.queue<number>('hooks')
      for (const at of numbers(count)) {
        await queue.key(`paused ${at}`).pause()
        await queue.add(at, { key: `paused ${at}` })
      }
      await queue.add(0, { key: 'paused 0', debounce: { key: 'sync', delayMs: 10 } })
      await sleep(3_600_000)
      expect(await queue.count()).toMatchObject({ waiting: count + 1, oldestWaitMs: 0 })

      await queue.add(0, { key: 'acme' })
      await sleep(60_000)
      expect((await queue.count()).oldestWaitMs).toBeCloseTo(60_000, -3)

      await queue.key('paused 0').resume()
      expect((await queue.count()).oldestWaitMs).toBeGreaterThan(3_600_000)
    }),
)

test('the runs of a paused key do not count toward the oldest wait of their saga', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const saga = dure.saga('trip', async () => {})
    await saga.key('globex').pause()
    await saga.start(undefined, { id: 'first', key: 'globex' })
    await sleep(3_600_000)
    expect(await dure.metrics()).toContain('dure_saga_oldest_wait_seconds{saga="trip"} 0\n')
  }))

test("a new worker does not scan a paused key's backlog, and keeps its order after the pause", () =>
  inVirtualTime(async ({ start, sleep }) => {
    const options = { perKey: { concurrency: 1 } }
    const queue = start().dure.queue<number>('hooks', options)
    await queue.key('globex').pause()
    await queue.addMany(numbers(200), { key: 'globex' })
    const { dure, store } = start()
    const { mock } = vi.spyOn(store, 'range')
    const started: number[] = []
    await dure.queue<number>('hooks', options).work(({ data }) => void started.push(data))
    await sleep(60_000)
    const scans = mock.calls.filter(([{ from }, read]) => kindOf(from!) === 'group' && !read?.limit)
    expect([scans, started]).toEqual([[], []])

    await queue.key('globex').resume()
    await sleep(60_000)
    expect(started).toEqual(numbers(200))
  }))
