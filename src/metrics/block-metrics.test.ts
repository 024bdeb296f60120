import { expect, test } from 'vitest'
import { testDure } from '../entries/testing.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
const numbers = (length: number): number[] => Array.from({ length }, (_, i) => i)
const quiet = { logger: { warn() {}, error() {} } }

/** Reads the value of one series, or undefined if the scrape does not have it. */
async function readGauge(dure: { metrics(): Promise<string> }, series: string): Promise<number | undefined> {
  const line = (await dure.metrics()).split('\n').find((each) => each.startsWith(`${series} `))
  return line === undefined ? undefined : Number(line.slice(series.length))
}

test('the gauges of jobs and sagas have no upper limit', async () => {
  await using dure = await testDure()
  await dure.queue('long').addMany(numbers(3_000))
  const trip = dure.saga('Trip:v2', () => undefined)
  await Promise.all(numbers(1_100).map((n) => trip.start(undefined, { id: `${n}` })))
  expect(await readGauge(dure, 'dure_queue_jobs{queue="long",state="waiting"}')).toBe(3_000)
  expect(await readGauge(dure, 'dure_sagas{saga="Trip:v2",state="due"}')).toBe(1_100)
})

test('the delayed jobs of one key do not hide the overdue jobs of another', async () => {
  await using dure = await testDure()
  const mails = dure.queue('mails')
  await mails.addMany(numbers(1_200), { key: 'acme', delayMs: DAY_MS })
  await mails.addMany(numbers(50), { key: 'globex' })
  await dure.advance(HOUR_MS)
  expect(await readGauge(dure, 'dure_queue_jobs{queue="mails",state="waiting"}')).toBe(50)
  expect(await readGauge(dure, 'dure_queue_oldest_wait_seconds{queue="mails"}')).toBeCloseTo(3_600, 0)
})

test('a queue without jobs has metrics until its last worker closes, even after remove()', async () => {
  await using dure = await testDure()
  const series = 'dure_queue_jobs{queue="mails",state="waiting"}'
  const mails = dure.queue('mails')
  const [first, second] = [await mails.work(() => {}), await mails.work(() => {})]
  await dure.advance(1_000)
  await first.close()
  await mails.remove()
  expect(await readGauge(dure, series)).toBe(0)
  await second.close()
  expect(await readGauge(dure, series)).toBeUndefined()
})

test('a stored schedule is overdue while its queue has no worker', async () => {
  await using dure = await testDure()
  const series = 'dure_queue_schedule_overdue_seconds{queue="invoices"}'
  const invoices = dure.queue('invoices')
  await invoices.schedules.put('daily', { everyMs: DAY_MS }, null)
  await invoices.schedules.put('paused', { everyMs: DAY_MS }, null)
  await invoices.schedules.pause('paused')
  expect(await readGauge(dure, series)).toBeUndefined()
  await dure.advance(7 * DAY_MS)
  expect(await readGauge(dure, series)).toBeGreaterThanOrEqual((6 * DAY_MS) / 1_000)
  expect(await readGauge(dure, 'dure_queue_overdue_schedules{queue="invoices"}')).toBe(1)
  await using _worker = await invoices.work(() => {})
  await dure.advance(1_000)
  expect(await readGauge(dure, series)).toBeUndefined()
})

test('a schedule reports its failed run until the next succeeds, and is overdue once no process declares it', async () => {
  await using dure = await testDure(quiet)
  const [failed, overdue] = ['last_run_failed', 'overdue_seconds'].map(
    (name) => () => readGauge(dure, `dure_schedule_${name}{schedule="report"}`),
  )
  let runs = 0
  const schedule = await dure.schedule(
    'report',
    { everyMs: HOUR_MS },
    () => {
      if (++runs === 1) throw new Error('no printer')
    },
    { attempts: 1 },
  )
  await dure.advance(HOUR_MS)
  expect([runs, await failed!(), await overdue!()]).toEqual([1, 1, 0])
  await dure.advance(HOUR_MS)
  expect([runs, await failed!(), await overdue!()]).toEqual([2, 0, 0])
  await schedule.close()
  await dure.advance(3 * HOUR_MS)
  expect(await overdue!()).toBeGreaterThanOrEqual(2 * 3_600)
})
