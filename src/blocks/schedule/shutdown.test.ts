import { expect, test } from 'vitest'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { readRuns } from './schedule-rows.ts'
import type { ScheduledRun } from './scheduled-run.ts'

const EVERY_MINUTE = { everyMs: 60_000 }
const never = () => new Promise<never>(() => {})

test('a run that exceeds timeoutMs is aborted, recorded and fenced, and the next one starts', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure, store } = start()
    const runs: ScheduledRun[] = []
    const run = (each: ScheduledRun) => (runs.push(each) === 1 ? never() : 'done')
    await using _schedule = dure.schedule('report', EVERY_MINUTE, run, { timeoutMs: 1_000, attempts: 1 })
    while (runs.length < 2) await sleep(1_000)
    await sleep(1_000)
    expect(runs[0]!.signal.reason).toMatchObject({ code: 'timeout' })
    await expect(dure.transact((tx) => tx.confirm(runs[0]!))).rejects.toMatchObject({ code: 'lease-lost' })
    expect(await readRuns(store, 'report')).toMatchObject([
      { result: 'done' },
      { error: expect.stringContaining('timeoutMs') },
    ])
  }))

test.for([undefined, { timeoutMs: 10_000 }])('close(%o) lets a run finish without aborting it', (options) =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure, store } = start()
    let hasStarted = false
    const schedule = dure.schedule('report', { everyMs: 1_000 }, async ({ signal }) => {
      hasStarted = true
      await sleep(5_000)
      return { wasAborted: signal.aborted }
    })
    while (!hasStarted) await sleep(100)
    await schedule.close(options)
    await sleep(10_000)
    expect(await readRuns(store, 'report')).toMatchObject([{ result: '{"wasAborted":false}' }])
  }),
)

test.for(['schedule', 'dure'])(
  'closing the %s hands a run that does not finish to another process',
  (closed) =>
    inVirtualTime(async ({ start, sleep }) => {
      const [{ dure }, other] = [start(), start()]
      const runs: ScheduledRun[] = []
      const schedule = dure.schedule('report', EVERY_MINUTE, (run) => runs.push(run) && never())
      while (runs.length === 0) await sleep(1_000)
      await using _standby = other.dure.schedule('report', EVERY_MINUTE, (run) => void runs.push(run))
      await (closed === 'dure' ? dure : schedule).close({ timeoutMs: 3_000 })
      expect(runs[0]!.signal.reason).toMatchObject({ code: 'closed' })
      await sleep(1_000)
      expect(runs[1]!.id).toBe(runs[0]!.id)
      expect((await readRuns(other.store, 'report')).filter(({ error }) => error)).toEqual([])
    }),
)

test.for([undefined, { timeoutMs: 3_600_000 }])(
  'a handler can await the close of its own schedule (%o)',
  (options) =>
    inVirtualTime(async ({ start, sleep }) => {
      const { dure, store } = start()
      const schedule = dure.schedule('report', { everyMs: 1_000 }, async () => {
        await sleep(10)
        await schedule.close(options)
        return 'closed'
      })
      await sleep(10_000)
      expect(await readRuns(store, 'report')).toMatchObject([{ result: 'closed' }])
      expect((await dure.health()).workers).toEqual([])
    }),
)

test.for([
  [10_000, undefined, 10],
  [90_000, undefined, 31],
  [90_000, 4_000, 5],
] as const)(
  'after a timeout, the next run waits for a handler of %i ms, up to a graceMs of %s',
  ([runMs, graceMs, seconds]) =>
    inVirtualTime(async ({ start, sleep, runtime }) => {
      const starts: number[] = []
      const run = () => starts.push(runtime.clock.monotonicMs()) === 1 && sleep(runMs)
      for (const { dure } of [start(), start()])
        dure.schedule('report', { everyMs: 1_000 }, run, { timeoutMs: 1_000, graceMs })
      await sleep(40_000)
      expect(Math.round((starts[1]! - starts[0]!) / 1_000)).toBe(seconds)
    }),
)
