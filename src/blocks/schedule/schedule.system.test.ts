import { expect, test, vi } from 'vitest'
import { Dure } from '../../app/dure.ts'
import { text } from '../../foundation/bytes.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { dueTimesOf } from './due-times.ts'
import { readRuns, readSchedule } from './schedule-rows.ts'
import type { ScheduledRun } from './scheduled-run.ts'

/** Creates `count` clients that share one store. `setClock(ms)` puts their wall clock `ms` ahead of real time. */
function clients(count: number) {
  const { clock, timer } = nodeTime
  const model = new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })
  let aheadMs = 0
  const runtime = {
    ...nodeTime,
    clock: { monotonicMs: () => clock.monotonicMs(), wallMs: () => clock.wallMs() + aheadMs },
  }
  const all = Array.from({ length: count }, () => new Dure(new ReferenceStore(model), runtime))
  return { all, store: new ReferenceStore(model), setClock: (ms: number) => (aheadMs = ms) }
}

test('cron times follow daylight saving time', () => {
  const { after } = dueTimesOf({ runtime: nodeTime }, { cron: '30 8 * * *', timeZone: 'Europe/Berlin' })
  const next = (from: string) => new Date(after(Date.parse(from))!).toISOString()
  expect(next('2026-03-28T00:00:00Z')).toBe('2026-03-28T07:30:00.000Z')
  expect(next('2026-03-28T07:30:00Z')).toBe('2026-03-29T06:30:00.000Z')
  expect(dueTimesOf({ runtime: nodeTime }, { everyMs: 60_000 }).after(60_000)).toBe(120_000)
})

test('each due time runs once across all processes, and its outcome is recorded', async () => {
  const { all, store } = clients(3)
  const begun: string[] = []
  const schedules = all.map((dure) =>
    dure.schedule('report', { everyMs: 200 }, ({ id }) => {
      begun.push(id)
      if (begun.length === 2) throw new Error('no paper')
      return { pages: begun.length }
    }),
  )
  await expect.poll(() => begun.length, { timeout: 20_000 }).toBeGreaterThan(3)
  for (const each of schedules) await each[Symbol.asyncDispose]()
  expect(new Set(begun).size).toBe(begun.length)
  const runs = (await readRuns(store, 'report')).toReversed()
  expect(runs.slice(0, 2)).toMatchObject([{ result: '{"pages":1}' }, { error: 'no paper' }])
  expect(runs.every(({ durationMs }) => durationMs >= 0)).toBe(true)
})

test('a run is confirmed atomically with its writes', async () => {
  const { all, store } = clients(1)
  const [dure] = all as [Dure]
  const days = dure.keyspace<string>('days')
  await using _schedule = dure.schedule('close-day', { everyMs: 100 }, async (run) => {
    await dure.transact((tx) => {
      tx.put(days, 'last', run.id)
      tx.confirm(run)
    })
  })
  await expect.poll(async () => (await readRuns(store, 'close-day')).length).toBeGreaterThan(1)
  expect((await days.get('last')).value).toMatch(/^close-day\/20/)
})

test('a run is confirmed only once, and not after it has ended', async () => {
  const [dure] = clients(1).all as [Dure]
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
  await expect.poll(() => results.length).toBe(3)
  expect(results).toEqual(['lease-lost', 'confirmed', 'lease-lost'])
})

test('a delayed duplicate write does not move the schedule back', async () => {
  const { all, store } = clients(1)
  const [dure] = all as [Dure]
  const commit = vi.spyOn(dure.store, 'commit')
  await using _schedule = dure.schedule('close-day', { everyMs: 100 }, () => {})
  await expect.poll(async () => (await readRuns(store, 'close-day')).length).toBeGreaterThan(1)
  const writes = commit.mock.calls.filter(([{ operations }]) =>
    text(operations[0]!.key).startsWith('+schedule'),
  )
  // Resend the first three writes (create the schedule, start the first run, finish it). None of them may commit again.
  const again = await Promise.all(writes.slice(0, 3).map(([write]) => store.commit(write)))
  expect(again.map(({ committed }) => committed)).toEqual([false, false, false])
})

test.for([
  { catchUp: 'once', runs: 1 },
  { catchUp: 'all', runs: 3 },
  { catchUp: 'never', runs: 0 },
] as const)(
  'missed runs follow catchUp after an outage: $catchUp',
  { timeout: 30_000 },
  async ({ catchUp, runs }) => {
    const { all, store, setClock } = clients(1)
    const [dure] = all as [Dure]
    const hour = 3_600_000
    const due: number[] = []
    const start = () =>
      dure.schedule('report', { everyMs: hour }, ({ dueAt }) => void due.push(dueAt.getTime()), { catchUp })
    const before = start()
    await expect.poll(async () => (await readSchedule(store, 'report'))?.dueAt).toBeGreaterThan(0)
    await before[Symbol.asyncDispose]()
    const { dueAt } = (await readSchedule(store, 'report'))!
    // Advance the clock to two and a half hours after the next due time, so that three runs are missed.
    setClock(dueAt + 2.5 * hour - Date.now())
    const after = start()
    await expect
      .poll(async () => (await readSchedule(store, 'report'))?.dueAt, { timeout: 20_000 })
      .toBe(dueAt + 3 * hour)
    await after[Symbol.asyncDispose]()
    expect(due).toEqual([0, 1, 2].slice(0, runs).map((each) => dueAt + each * hour))
  },
)

test('an invalid cron expression, time zone or interval is rejected', () => {
  const [dure] = clients(1).all as [Dure]
  expect(() => dure.schedule('a', { cron: 'at noon' }, () => {})).toThrow('cron is "at noon"')
  expect(() => dure.schedule('a', { cron: '* * * * *', timeZone: 'Seoul' }, () => {})).toThrow('"Seoul"')
  expect(() => dure.schedule('a', { everyMs: 0 }, () => {})).toThrow('everyMs is 0')
})

test('a failed run is recorded even if `onError` throws', async () => {
  const { all, store } = clients(1)
  const fail = (): never => {
    throw new Error('no paper')
  }
  await using _schedule = all[0]!.schedule('report', { everyMs: 100 }, fail, { onError: fail })
  await expect.poll(async () => (await readRuns(store, 'report'))[0]?.error).toBe('no paper')
})

test.for([
  { how: 'returns', ended: 1 },
  { how: 'throws', ended: 0 },
])('a run that $how while its schedule closes leaves $ended recorded runs', async ({ how, ended }) => {
  const { all, store } = clients(1)
  let hasBegun = false
  const schedule = all[0]!.schedule('report', { everyMs: 100 }, async ({ signal }) => {
    hasBegun = true
    await new Promise((resolve) => signal.addEventListener('abort', resolve))
    if (how === 'throws') signal.throwIfAborted()
  })
  await expect.poll(() => hasBegun).toBe(true)
  await schedule[Symbol.asyncDispose]()
  expect(await readRuns(store, 'report')).toHaveLength(ended)
})
