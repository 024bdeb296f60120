import { expect, test } from 'vitest'
import { utf8 } from '../../foundation/bytes.ts'
import { testDure } from '../../proof/test-dure/test-dure.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import { checkSchedules } from './inspect.ts'
import { readRuns, readSchedule, rowKey } from './schedule-rows.ts'
import type { ScheduledRun } from './scheduled-run.ts'

const MINUTE = 60_000
const HOUR = 60 * MINUTE
const DAY = 24 * HOUR
const HOURLY = { everyMs: HOUR }
const MONTHLY = { cron: '0 3 1 * *' }
const never = () => new Promise<never>(() => {})

function fail(): never {
  throw new Error('the connection was reset')
}

const quietDure = () => testDure({ now: new Date('2027-01-01T00:00:00Z'), logger: recordingLogger() })

test('one reset connection only delays a monthly run', async () => {
  await using dure = await quietDure()
  const runs: ScheduledRun[] = []
  dure.schedule('invoices', MONTHLY, (run) => (runs.push(run) === 1 ? fail() : 'sent'))
  await dure.advance(4 * HOUR)
  const id = 'invoices/2027-01-01T03:00:00.000Z'
  expect(runs).toMatchObject([1, 2].map((attempt) => ({ id, attempt })))
  expect(await readRuns(dure.store, 'invoices')).toMatchObject([{ result: 'sent', attempts: 2 }])
})

test('a monthly run that keeps failing is retried for 23 hours, with few log entries', async () => {
  const logger = recordingLogger()
  await using dure = await testDure({ now: new Date('2027-01-01T00:00:00Z'), logger })
  const troubles: string[] = []
  dure.schedule('invoices', MONTHLY, fail, { onTrouble: ({ kind }) => void troubles.push(kind) })
  await dure.advance(2 * DAY)
  const [run] = await readRuns(dure.store, 'invoices')
  expect((run!.begunAt - run!.dueAt) / HOUR).toBeCloseTo(23)
  expect(troubles).toEqual(['failing', 'handler-error'])
  expect(logger.entries.length).toBeLessThan(12)
})

test.for(['code', 'skip', 'allow'] as const)(
  'an occurrence that keeps failing neither skips nor overlaps with the next (%s)',
  async (kind) => {
    await using dure = await quietDure()
    const calls: number[] = []
    const handle = (dueAt: Date | undefined): void => {
      calls.push(dueAt!.getUTCMinutes())
      fail()
    }
    const when = { everyMs: MINUTE }
    if (kind === 'code') dure.schedule('poll', when, ({ dueAt }) => handle(dueAt))
    else {
      await dure.queue('polls').schedules.put('poll', when, null, { overlap: kind })
      await dure.queue('polls').work(({ scheduledFor }) => handle(scheduledFor))
    }
    await dure.advance(5.5 * MINUTE)
    expect([...new Set(calls)]).toEqual([1, 2, 3, 4, 5])
    expect(calls).toEqual(calls.toSorted())
    expect(calls.filter((minute) => minute === 1).length).toBeGreaterThan(4)
  },
)

test('the jobs that a schedule adds to a paused queue are retried after the pause', async () => {
  await using dure = await quietDure()
  const queue = dure.queue('bills')
  await queue.schedules.put('daily', { cron: '0 3 * * *' }, null, { overlap: 'allow' })
  const upAtMs = Date.now() + 2 * DAY + 5 * HOUR + 20_000
  const billed: number[] = []
  await queue.work(({ scheduledFor }) =>
    Date.now() < upAtMs ? fail() : void billed.push(scheduledFor!.getUTCDate()),
  )
  await queue.pause()
  await dure.advance(2 * DAY + 5 * HOUR)
  await queue.resume()
  await dure.advance(HOUR)
  expect(billed.toSorted()).toEqual([1, 2, 3])
})

test('each failing job of a schedule has one last attempt, before the next occurrence', async () => {
  await using dure = await quietDure()
  const queue = dure.queue('polls')
  const lastAttempts: string[] = []
  await queue.schedules.put('poll', HOURLY, null)
  await queue.work(({ isLastAttempt }) => {
    if (isLastAttempt) lastAttempts.push(new Date().toISOString().slice(11, 16))
    fail()
  })
  await dure.advance(4 * HOUR)
  expect(lastAttempts).toEqual(['01:54', '02:54', '03:54'])
  expect(await queue.count()).toMatchObject({ failed: 3 })
})

test('a failing run keeps its retries over downtime that ends just after an occurrence', () =>
  inVirtualTime(async ({ start, sleep, runtime }) => {
    const { dure } = start()
    dure.schedule('report', HOURLY, fail, { catchUp: 'all' })
    await sleep(HOUR + 10_000)
    await dure.close()
    await sleep(2 * HOUR + MINUTE)
    const upAtMs = runtime.clock.wallMs() + 20_000
    const hours: number[] = []
    const run = ({ dueAt }: ScheduledRun) =>
      runtime.clock.wallMs() < upAtMs ? fail() : hours.push(dueAt.getUTCHours())
    start().dure.schedule('report', HOURLY, run, { catchUp: 'all' })
    await sleep(10 * MINUTE)
    expect(hours).toEqual([1, 2, 3])
  }))

test.for(['code', 'stored'])('attempts counts exactly, also past the next occurrence (%s)', async (kind) => {
  await using dure = await quietDure()
  let calls = 0
  const handle = (dueAt: Date | undefined) => dueAt!.getUTCMinutes() === 1 && ++calls && fail()
  const [when, options] = [{ everyMs: MINUTE }, { attempts: 3, backoffMs: 2 * MINUTE }]
  if (kind === 'code') dure.schedule('poll', when, ({ dueAt }) => handle(dueAt), options)
  else {
    await dure.queue('polls').schedules.put('poll', when, null, options)
    await dure.queue('polls').work(({ scheduledFor }) => void handle(scheduledFor))
  }
  await dure.advance(20 * MINUTE)
  expect(calls).toBe(3)
})

test('the replay of a scheduled job keeps scheduledFor, and is retried after its occurrence has passed', async () => {
  await using dure = await quietDure()
  const queue = dure.queue('polls')
  const seen: (string | undefined)[] = []
  await queue.schedules.put('poll', HOURLY, null)
  await queue.work(({ scheduledFor }) => {
    seen.push(scheduledFor?.toISOString())
    fail()
  })
  await dure.advance(1.1 * HOUR)
  await queue.schedules.delete('poll')
  await dure.advance(2 * HOUR)
  seen.length = 0
  await queue.replayDeadLetters()
  await dure.advance(MINUTE)
  expect(seen.length).toBeGreaterThan(3)
  expect(new Set(seen)).toEqual(new Set(['2027-01-01T01:00:00.000Z']))
})

test('onError can snooze a run, choose the time of its retry, or end it', async () => {
  await using dure = await quietDure()
  const verdicts = [{ snoozeMs: 10 * MINUTE }, { retryInMs: 5 * MINUTE }, 'fail' as const]
  const calls: [number, number][] = []
  const run = ({ attempt }: ScheduledRun) => calls.push([new Date().getUTCMinutes(), attempt]) && fail()
  dure.schedule('report', HOURLY, run, { onError: () => verdicts.shift()! })
  await dure.advance(1.9 * HOUR)
  expect(calls).toEqual([
    [0, 1],
    [10, 1],
    [15, 2],
  ])
  expect(await readRuns(dure.store, 'report')).toMatchObject([{ error: 'the connection was reset' }])
})

test('the first failure shows in health and in the state, and whenIdle does not wait for the retry', () =>
  inVirtualTime(async ({ start, sleep, runtime }) => {
    const [{ dure }, { store }] = [start(), start()]
    dure.schedule('report', HOURLY, fail, { backoffMs: 10 * MINUTE })
    await sleep(HOUR + 2 * MINUTE)
    const error = 'the connection was reset'
    expect((await dure.health()).workers).toMatchObject([{ state: 'degraded', error }])
    expect(await readSchedule(store, 'report')).toMatchObject({ attempts: { counted: 1, error } })
    expect(await Array.fromAsync(checkSchedules({ store, runtime }, {}))).toEqual([
      { name: 'report', overdueMs: 0, hasFailed: true },
    ])
    const startMs = runtime.clock.monotonicMs()
    await dure.close({ whenIdle: true })
    expect(runtime.clock.monotonicMs() - startMs).toBeLessThan(1_000)
  }))

test('the next leader continues the count of attempts', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const attempts: number[] = []
    const declare = () => {
      const process = start()
      const run = ({ attempt }: ScheduledRun) => attempts.push(attempt) && fail()
      process.dure.schedule('report', HOURLY, run, { attempts: 3, backoffMs: 5 * MINUTE })
      return process
    }
    const first = declare()
    await sleep(HOUR + MINUTE)
    first.kill()
    declare()
    await sleep(50 * MINUTE)
    expect(attempts).toEqual([1, 2, 3])
  }))

test.for([
  [{ attempts: 1 }, 1],
  [{ attempts: 1, crashes: 1 }, 2],
  [{}, 5],
] as const)('with %o, a run that crashes its process starts %i times', ([options, expected]) =>
  inVirtualTime(async ({ start, sleep }) => {
    let starts = 0
    for (let count = 0; count < 7; count++) {
      const { dure, kill } = start()
      const crash = () => {
        starts++
        kill()
        return never()
      }
      dure.schedule('report', HOURLY, crash, options)
    }
    await sleep(1.5 * HOUR)
    expect(starts).toBe(expected)
    expect(await readRuns(start().store, 'report')).toMatchObject([
      { error: expect.stringContaining('is not restarted again') },
    ])
  }),
)

test('a run that close cuts off is logged and restarted, and uses no attempt', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    const stopEarly = ({ signal }: ScheduledRun) =>
      new Promise((end) => signal.addEventListener('abort', end))
    dure.schedule('report', HOURLY, stopEarly, { attempts: 1 })
    await sleep(HOUR + MINUTE)
    await dure.close()
    expect(logger.events()).toEqual(['close-timed-out'])
    const next = start()
    next.dure.schedule('report', HOURLY, ({ attempt }) => `attempt ${attempt}`, { attempts: 1 })
    await sleep(MINUTE)
    expect(await readRuns(next.store, 'report')).toMatchObject([{ result: 'attempt 1' }])
  }))

test('a run that hangs degrades its schedule, is aborted after an hour, and is retried', () =>
  inVirtualTime(async ({ start, sleep, runtime }) => {
    const { dure } = start()
    const hang = ({ signal }: ScheduledRun) => new Promise((end) => signal.addEventListener('abort', end))
    dure.schedule('report', { cron: '1 0 * * *' }, (run) => (run.attempt === 1 ? hang(run) : 'done'))
    await sleep(20 * MINUTE)
    expect((await dure.health()).workers).toMatchObject([{ state: 'degraded' }])
    await sleep(HOUR)
    const [run] = await readRuns(dure.store, 'report')
    expect(run).toMatchObject({ result: 'done', attempts: 2 })
    expect(runtime.clock.wallMs() - run!.begunAt).toBeLessThan(20 * MINUTE)
  }))

test('a retry that is overdue after downtime is made, and the occurrences that were missed follow', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    dure.schedule('report', HOURLY, fail, { catchUp: 'all' })
    await sleep(HOUR + MINUTE)
    await dure.close()
    await sleep(2 * HOUR)
    const hours: number[] = []
    start().dure.schedule('report', HOURLY, ({ dueAt }) => hours.push(dueAt.getUTCHours()), {
      catchUp: 'all',
    })
    await sleep(MINUTE)
    expect(hours).toEqual([1, 2, 3])
  }))

test('a run that 0.8.0 left in flight is restarted', () =>
  inVirtualTime(async ({ start, sleep, runtime }) => {
    const { dure, store } = start()
    const dueAt = runtime.clock.wallMs() - HOUR
    const value = utf8(
      JSON.stringify({ when: `every ${HOUR} ms`, dueAt, count: 0, begunAt: dueAt, by: 'old' }),
    )
    await store.commit({ operations: [{ kind: 'put', key: rowKey('report', 'next'), value }] })
    dure.schedule('report', HOURLY, () => 'done', { catchUp: 'never' })
    await sleep(MINUTE)
    expect(await readRuns(store, 'report')).toMatchObject([{ dueAt, result: 'done', attempts: 2 }])
  }))
