import { expect, test, vi } from 'vitest'
import { text } from '../../foundation/bytes.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { dueTimesOf } from './due-times.ts'
import { readRuns, readSchedule } from './schedule-rows.ts'
import type { ScheduledRun } from './scheduled-run.ts'

test('cron times follow daylight saving time', () =>
  inVirtualTime(async () => {
    const { after } = dueTimesOf({ cron: '30 8 * * *', timeZone: 'Europe/Berlin' })
    const next = (from: string) => new Date(after(Date.parse(from))!).toISOString()
    expect(next('2026-03-28T00:00:00Z')).toBe('2026-03-28T07:30:00.000Z')
    expect(next('2026-03-28T07:30:00Z')).toBe('2026-03-29T06:30:00.000Z')
    expect(dueTimesOf({ everyMs: 60_000 }).after(60_000)).toBe(120_000)
  }))

test.for([
  ['0/15 * * * *', '01-01T00:15:00 01-01T00:30:00 01-01T00:45:00 01-01T01:00:00'],
  ['5/20,7 * * * *', '01-01T00:05:00 01-01T00:07:00 01-01T00:25:00 01-01T00:45:00'],
  ['29/15 * * * * ?', '01-01T00:00:29 01-01T00:00:44 01-01T00:00:59 01-01T00:01:29'],
  ['0 3/10 * * *', '01-01T03:00:00 01-01T13:00:00 01-01T23:00:00 01-02T03:00:00'],
  ['0 0 11/10 * *', '01-11T00:00:00 01-21T00:00:00 01-31T00:00:00 02-11T00:00:00'],
  ['0 0 1 FEB/5 *', '02-01T00:00:00 07-01T00:00:00 12-01T00:00:00 02-01T00:00:00'],
  ['0 0 * * 3/2', '01-03T00:00:00 01-05T00:00:00 01-07T00:00:00 01-10T00:00:00'],
  ['10-30/10 * * * *', '01-01T00:10:00 01-01T00:20:00 01-01T00:30:00 01-01T01:10:00'],
] as const)('the step in %s begins at its start value', ([cron, expected]) =>
  inVirtualTime(async () => {
    const { after, text } = dueTimesOf({ cron })
    // A Monday.
    let ms = Date.parse('2024-01-01T00:00:00Z')
    const times = Array.from({ length: 4 }, () => {
      ms = after(ms)!
      return new Date(ms).toISOString().slice(5, 19)
    })
    expect([text, times.join(' ')]).toEqual([`${cron} UTC`, expected])
  }),
)

test('each due time runs once across all processes, and its outcome is recorded', () =>
  inVirtualTime(async ({ start, retry }) => {
    const all = Array.from({ length: 3 }, () => start().dure)
    const { store } = start()
    const begun: string[] = []
    const schedules = all.map((dure) =>
      dure.schedule('report', { everyMs: 200, attempts: 1 }, ({ id }) => {
        begun.push(id)
        if (begun.length === 2) throw new Error('no paper')
        return { pages: begun.length }
      }),
    )
    await retry(() => expect(begun.length).toBeGreaterThan(3), { withinMs: 20_000 })
    for (const each of schedules) await each[Symbol.asyncDispose]()
    expect(new Set(begun).size).toBe(begun.length)
    const runs = (await readRuns(store, 'report')).toReversed()
    expect(runs.slice(0, 2)).toMatchObject([{ result: '{"pages":1}' }, { error: 'no paper' }])
    expect(runs.every(({ durationMs }) => durationMs >= 0)).toBe(true)
  }))

test('a run is confirmed atomically with its writes', () =>
  inVirtualTime(async ({ start, retry }) => {
    const [{ dure }, { store }] = [start(), start()]
    const days = dure.keyspace<string>('days')
    await using _schedule = dure.schedule('close-day', { everyMs: 100 }, async (run) => {
      await dure.transact((tx) => {
        tx.put(days, 'last', run.id)
        tx.confirm(run)
      })
    })
    await retry(async () => expect((await readRuns(store, 'close-day')).length).toBeGreaterThan(1))
    expect((await days.get('last')).value).toMatch(/^close-day\/20/)
  }))

test('a run is confirmed only once, and not after it has ended', () =>
  inVirtualTime(async ({ start, retry }) => {
    const { dure } = start()
    const confirm = (run: ScheduledRun) =>
      dure
        .transact((tx) => tx.confirm(run))
        .then(
          () => 'confirmed',
          ({ code }) => code,
        )
    const runs: ScheduledRun[] = []
    const results: string[] = []
    await using _schedule = dure.schedule('close-day', { everyMs: 100 }, async (run) => {
      if (runs.push(run) === 2) results.push(await confirm(runs[0]!), await confirm(run), await confirm(run))
    })
    await retry(() => expect(results.length).toBe(3))
    expect(results).toEqual(['lease-lost', 'confirmed', 'lease-lost'])
  }))

test('a delayed duplicate write does not move the schedule back', () =>
  inVirtualTime(async ({ start, retry }) => {
    const [{ dure }, { store }] = [start(), start()]
    const commit = vi.spyOn(dure.store, 'commit')
    await using _schedule = dure.schedule('close-day', { everyMs: 100 }, () => {})
    await retry(async () => expect((await readRuns(store, 'close-day')).length).toBeGreaterThan(1))
    const writes = commit.mock.calls.filter(([{ operations }]) =>
      text(operations[0]!.key).startsWith('+schedule'),
    )
    // Resend the first three writes (create the schedule, start the first run, finish it). None of them may commit again.
    const again = await Promise.all(writes.slice(0, 3).map(([write]) => store.commit(write)))
    expect(again.map(({ committed }) => committed)).toEqual([false, false, false])
  }))

test.for([
  { catchUp: 'once', runs: 1 },
  { catchUp: 'all', runs: 3 },
  { catchUp: 'never', runs: 0 },
] as const)('missed runs follow catchUp after an outage: $catchUp', ({ catchUp, runs }) =>
  inVirtualTime(async ({ start, runtime, retry, advanceClock }) => {
    const [{ dure }, { store }] = [start(), start()]
    const hour = 3_600_000
    const due: number[] = []
    const schedule = () =>
      dure.schedule('report', { everyMs: hour }, ({ dueAt }) => void due.push(dueAt.getTime()), { catchUp })
    const before = schedule()
    await retry(async () => expect((await readSchedule(store, 'report'))?.dueAt).toBeGreaterThan(0))
    await before[Symbol.asyncDispose]()
    const { dueAt } = (await readSchedule(store, 'report'))!
    // Advance the clock to two and a half hours after the next due time, so that three runs are missed.
    advanceClock(dueAt + 2.5 * hour - runtime.clock.wallMs())
    const after = schedule()
    await retry(async () => expect((await readSchedule(store, 'report'))?.dueAt).toBe(dueAt + 3 * hour), {
      withinMs: 20_000,
    })
    await after[Symbol.asyncDispose]()
    expect(due).toEqual([0, 1, 2].slice(0, runs).map((each) => dueAt + each * hour))
  }),
)

test('an invalid cron expression, time zone or interval is rejected', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    expect(() => dure.schedule('a', { cron: 'at noon' }, () => {})).toThrow('cron is "at noon"')
    expect(() => dure.schedule('a', { cron: '* * * * *', timeZone: 'Seoul' }, () => {})).toThrow('"Seoul"')
    for (const cron of ['0 12 * * ? *', '0 12 ? * 2 *'])
      expect(() => dure.schedule('a', { cron }, () => {})).toThrow('an expression of AWS')
    for (const cron of ['3,70/5 * * * *', '0 0 0/5 * *', '0/0 * * * *'])
      expect(() => dure.schedule('a', { cron }, () => {})).toThrow('cannot be parsed')
    expect(() => dure.schedule('a', { everyMs: 0 }, () => {})).toThrow('everyMs is 0')
  }))

test('a failed run is recorded even if `onError` throws', () =>
  inVirtualTime(async ({ start, retry }) => {
    const [{ dure }, { store }] = [start(), start()]
    const fail = (): never => {
      throw new Error('no paper')
    }
    await using _schedule = dure.schedule('report', { everyMs: 100 }, fail, { onError: fail })
    await retry(async () => expect((await readRuns(store, 'report'))[0]?.error).toBe('no paper'))
  }))

test.for(['returns', 'throws'])('a run that %s because close has aborted it is not recorded', (how) =>
  inVirtualTime(async ({ start, retry }) => {
    const [{ dure }, { store }] = [start(), start()]
    let hasBegun = false
    const schedule = dure.schedule('report', { everyMs: 100 }, async ({ signal }) => {
      hasBegun = true
      await new Promise((resolve) => signal.addEventListener('abort', resolve))
      if (how === 'throws') signal.throwIfAborted()
    })
    await retry(() => expect(hasBegun).toBe(true))
    await schedule.close({ timeoutMs: 0 })
    expect(await readRuns(store, 'report')).toEqual([])
  }),
)
