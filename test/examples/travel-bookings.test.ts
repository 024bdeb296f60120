import { afterEach, describe, expect, test, vi } from 'vitest'
import { bookingService, bookingsOf } from '../../examples/travel/bookings.ts'
import { repairDeadLetters } from '../../examples/travel/error-processor.ts'
import { addressesOf, type Trip, tripOf } from '../../examples/travel/trip.ts'
import { reactToEvents, topicOf } from '../../examples/travel/trip-by-events.ts'
import { type TestDure, testDure } from '../../src/entries/testing.ts'

const SERVICES = ['hotel', 'airline', 'bank']
/** Longer than a saga's run and an idempotency key are kept. */
const LATER_MS = 9 * 86_400_000
const paid: Trip = { id: 't-1', guest: 'ann', card: 'full' }

type Book = (trip: Trip) => Promise<unknown>

afterEach(() => vi.unstubAllGlobals())

/** A proxy answers the first requests with `statuses`. Its redirect leads to a page that responds with 200. */
async function asSaga(dure: TestDure, statuses: number[] = []): Promise<Book> {
  vi.stubGlobal('fetch', (url: string, init: RequestInit) => {
    const status = statuses.shift()
    if (status === undefined)
      return bookingService(dure, new URL(url).host, () => 'booked').request(url, init)
    return new Response('proxy', { status: status === 303 && init.redirect !== 'manual' ? 200 : status })
  })
  for (const name of SERVICES) await addressesOf(dure).put(name, `http://${name}`)
  await tripOf(dure).work()
  return (trip) => tripOf(dure).start(trip, { id: trip.id })
}

async function byEvents(dure: TestDure): Promise<Book> {
  for (const name of SERVICES) await reactToEvents(dure, name)
  return (trip) => topicOf(dure, 'trip-asked').publish(trip)
}

async function expectBooked(dure: TestDure, ids: readonly string[]): Promise<void> {
  for (const name of SERVICES) {
    const rows = await Array.fromAsync(bookingsOf(dure, name).list())
    const active = rows.filter(({ value }) => !value.isCancelled).map(({ key }) => key)
    expect(active, name).toEqual(ids)
  }
}

describe.for(Object.entries({ 'as a saga': asSaga, 'by events': byEvents }))('%s', ([, start]) => {
  test("a refused trip leaves the guest's other trips booked", async () => {
    await using dure = await testDure({ logger: { warn() {}, error() {} } })
    const book = await start(dure)
    for (const trip of [paid, { ...paid, id: 't-2' }, { ...paid, id: 't-3', card: 'empty' }]) {
      await book(trip)
      await dure.advance(60_000)
    }
    await expectBooked(dure, ['t-1', 't-2'])
  })

  test('a paid trip stays booked when it is requested again, even much later and with an empty card', async () => {
    await using dure = await testDure({ logger: { warn() {}, error() {} } })
    const book = await start(dure)
    await Promise.all([book(paid), book(paid)])
    await dure.advance(LATER_MS)
    await book({ ...paid, card: 'empty' })
    await dure.advance(60_000)
    await expectBooked(dure, ['t-1'])
  })
})

test.for([303, 404, 408, 429, 503])('a booking is retried after the status %i', async (status) => {
  await using dure = await testDure({ logger: { warn() {}, error() {} } })
  const book = await asSaga(dure, [status])
  await book(paid)
  await dure.advance(60_000)
  await expectBooked(dure, ['t-1'])
})

test('the error processor replays the dates that it can correct without guessing, and keeps the others', async () => {
  await using dure = await testDure({ logger: { warn() {}, error() {} } })
  const book = await byEvents(dure)
  const unrepairable = ['03/01/2027', '2027-02-30', '2027.2.30', 'next Friday']
  const dates = ['2027-03-01', '2027.3.1', '2027/12/24', ...unrepairable]
  for (const [index, checkIn] of dates.entries()) await book({ ...paid, id: `t-${index}`, checkIn })
  await dure.advance(1_000)
  await expectBooked(dure, ['t-0'])

  const repairs = await repairDeadLetters(dure)
  expect(repairs.flatMap(({ corrected }) => corrected ?? []).sort()).toEqual(['2027-03-01', '2027-12-24'])
  await dure.advance(60_000)
  await expectBooked(dure, ['t-0', 't-1', 't-2'])
  const letters = await Array.fromAsync(topicOf(dure, 'trip-asked').deadLetters('hotel'))
  expect(letters.map(({ data }) => data.checkIn).sort()).toEqual(unrepairable)
})
