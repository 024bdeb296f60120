import { describe, expect, test, vi } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import type { CatchUp, When } from './due-times.ts'

const HOUR_MS = 3_600_000

/** Starts a schedule that reports the id of each run or job. */
type Start = (
  dure: Dure,
  when: When,
  catchUp: CatchUp,
  onRun: (id: string) => void,
) => Promise<AsyncDisposable>

const kinds: Record<string, Start> = {
  'dure.schedule': async (dure, when, catchUp, onRun) =>
    dure.schedule('a', when, ({ id }) => onRun(id), { catchUp }),
  'a stored schedule': async (dure, when, catchUp, onRun) => {
    const queue = dure.queue<null>('jobs')
    await queue.schedules.put('a', when, null, { catchUp })
    return queue.work(({ id }) => onRun(id))
  },
}

describe.for(Object.entries(kinds))('%s', ([, startSchedule]) => {
  const [HOURLY, ODD] = ['0 * * * *', '0 1-23/2 * * *']
  test.for([
    ['all', HOURLY, [1, 2, 3, 4, 5]],
    ['once', HOURLY, [1, 5]],
    ['never', HOURLY, [4, 5]],
    ['all', ODD, [1, 2, 3, 4, 5]],
    ['once', ODD, [1, 5]],
    ['never', ODD, [4, 5]],
  ] as const)('catches up with %s when it restarts at 04:00:20 as "%s"', ([catchUp, cron, expected]) =>
    inVirtualTime(async ({ start, sleep, advanceClock, runtime }) => {
      advanceClock(24 * HOUR_MS - (runtime.clock.wallMs() % (24 * HOUR_MS)) + 19_000)
      const hours: number[] = []
      const record = (id: string): void => void hours.push(new Date(id.slice(2)).getUTCHours())
      {
        await using _before = await startSchedule(start().dure, { cron: HOURLY }, catchUp, record)
        await sleep(1_000)
      }
      advanceClock(4 * HOUR_MS)
      await using _after = await startSchedule(start().dure, { cron }, catchUp, record)
      await sleep(1_000)
      advanceClock(HOUR_MS - 40_000)
      await sleep(60_000)
      expect(hours).toEqual(expected)
    }),
  )

  test('with never restarts a run whose process died after more than a minute', () =>
    inVirtualTime(async ({ start, sleep, advanceClock, runtime }) => {
      advanceClock(HOUR_MS - (runtime.clock.wallMs() % HOUR_MS) - 1_000)
      const [first, hangs, onRun] = [start(), vi.fn(() => new Promise(() => {})), vi.fn()]
      await startSchedule(first.dure, { cron: HOURLY }, 'never', hangs)
      await sleep(70_000)
      first.kill()
      await using _after = await startSchedule(start().dure, { cron: HOURLY }, 'never', onRun)
      await sleep(60_000)
      expect(onRun).toHaveBeenCalledOnce()
      expect(onRun.mock.calls).toEqual(hangs.mock.calls)
    }))

  test('repeats no occurrence when a process whose clock is behind changes the expression', () =>
    inVirtualTime(async ({ start, sleep, advanceClock, runtime }) => {
      advanceClock(HOUR_MS - (runtime.clock.wallMs() % HOUR_MS) - 1_000)
      const onRun = vi.fn()
      {
        await using _before = await startSchedule(start().dure, { cron: HOURLY }, 'once', onRun)
        await sleep(2_000)
      }
      advanceClock(-3_000)
      await using _after = await startSchedule(start().dure, { cron: '0,1 * * * *' }, 'once', onRun)
      await sleep(70_000)
      expect(onRun.mock.calls.map(([id]) => new Date(id.slice(2)).getUTCMinutes())).toEqual([0, 1])
    }))

  test('with never resumes after an outage, even if a commit takes longer than its interval', () =>
    inVirtualTime(async ({ start, sleep, advanceClock }) => {
      const onRun = vi.fn()
      {
        await using _before = await startSchedule(start().dure, { everyMs: 100 }, 'never', () => {})
        await sleep(500)
      }
      advanceClock(HOUR_MS)
      const { dure, store } = start()
      const commit = store.commit.bind(store)
      vi.spyOn(store, 'commit').mockImplementation((...call) => sleep(150).then(() => commit(...call)))
      await using _after = await startSchedule(dure, { everyMs: 100 }, 'never', onRun)
      await sleep(5_000)
      expect(onRun).toHaveBeenCalled()
    }))
})
