import { expect, test } from 'vitest'
import { AcceptingHotel } from '../../examples/hotel/accepting-hotel.ts'
import { choices, openDesks, openSites } from '../../examples/hotel/choices.ts'
import { widthOf } from '../../examples/hotel/columns.ts'
import { type Desk, openDesk, type Way, ways } from '../../examples/hotel/desk.ts'
import { findings, type Row } from '../../examples/hotel/findings.ts'
import { LogHotel } from '../../examples/hotel/log-hotel.ts'
import { quietDay } from '../../examples/hotel/quiet-day.ts'
import { Report } from '../../examples/hotel/report.ts'
import { rush } from '../../examples/hotel/rush.ts'
import { en } from '../../examples/hotel/text-en.ts'
import { ko } from '../../examples/hotel/text-ko.ts'
import { DureError } from '../../src/entries/index.ts'
import { testCluster, testDure } from '../../src/entries/testing.ts'

const ROOMS = 10

test('a primary and a log sell each room once, and quorums sell some twice', async ({ onTestFailed }) => {
  await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
  const clients = await Promise.all([1, 2, 3].map((node) => cluster.open({ node })))
  const sell = async (way: Way) => {
    const desks: Desk[] = []
    for (const client of clients) desks.push(await openDesk(client, way))
    return rush(desks, ROOMS)
  }
  for (const way of ['primary', 'log'] as const)
    expect(await sell(way)).toMatchObject({ sold: ROOMS, soldTwice: 0, disputed: 0, verdict: 'valid' })
  const { soldTwice, verdict } = await sell({ write: 2, read: 2 })
  expect(soldTwice).toBeGreaterThan(0)
  expect(verdict).toBe('invalid')
})

test('both requests of a double click are confirmed', async ({ onTestFailed }) => {
  await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
  const dure = await cluster.open()
  for (const way of ways) {
    const desk = await openDesk(dure, way)
    expect(await Promise.all([desk.book('2', 'ann'), desk.book('2', 'ann')])).toEqual([true, true])
  }
})

test('requests keep their order while no consumer runs, even if the guest stops waiting', async () => {
  await using dure = await testDure()
  const desk = new LogHotel(dure)
  const similarRoom = desk.book('10', 'ben')
  await expect(desk.book('1', 'ann', AbortSignal.abort())).rejects.toMatchObject({ outcome: 'unknown' })
  const second = desk.book('1', 'ben')
  await dure.advance(1_000)
  await LogHotel.open(dure)
  await dure.advance(10_000)
  expect([await similarRoom, await second, await desk.book('1', 'ann')]).toEqual([true, false, true])
})

test('writing in turn leaves no stale replica, and still sells rooms twice', async ({ onTestFailed }) => {
  await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
  const sites = await openSites(cluster)
  const readingOne = await openDesks(sites, { write: 'inTurn', read: 'one' })
  expect(await quietDay(readingOne, 3)).toMatchObject({ reads: 6, staleReads: 0 })
  const readingAll = await openDesks(sites, { write: 'inTurn', read: 'all' })
  expect(await rush(readingAll, 3)).toMatchObject({ soldTwice: 3, verdict: 'invalid' })
})

test('writing in turn stops at a replica that it cannot reach', async ({ onTestFailed }) => {
  await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
  const desks = await openDesks(await openSites(cluster), { write: 'inTurn', read: 'one' })
  await quietDay(desks, 3)
  await cluster.partition([[1, 3], [2]])
  await expect(desks[0]!.book('7', 'ann')).rejects.toBeInstanceOf(DureError)
  expect(await Promise.all(desks.map((desk) => desk.guestIn('7')))).toEqual(['ann', undefined, undefined])
})

test('only a read of all replicas cannot miss a booking that is not replicated yet', async ({
  onTestFailed,
}) => {
  await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
  const sites = await openSites(cluster)
  const one = await openDesks(sites, { write: 'background', read: 'one' })
  const majority = await openDesks(sites, { write: 'background', read: 'majority' })
  const all = await openDesks(sites, { write: 'background', read: 'all' })
  expect(await quietDay(all, 3)).toMatchObject({ reads: 6, staleReads: 0 })

  await cluster.partition([[1], [2, 3]])
  expect(await one[0]!.book('7', 'ann')).toBe(true)
  expect(await one[1]!.guestIn('7')).toBeUndefined()
  // A desk that reads a majority could not check the room here, so this is only the write of its booking.
  await sites[0]!.local.keyspace('bookings-1-2').put('7', 'ann')
  expect(await majority[1]!.guestIn('7')).toBeUndefined()
  await expect(all[1]!.guestIn('7')).rejects.toBeInstanceOf(DureError)

  await cluster.heal()
  await cluster.sleep(5_000)
  expect([await one[1]!.guestIn('7'), await majority[1]!.guestIn('7')]).toEqual(['ann', 'ann'])
})

test('a log accepts every request before a consumer runs, and later refuses all but the first', async ({
  onTestFailed,
}) => {
  await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
  const dure = await cluster.open()
  const desk = await AcceptingHotel.open(dure, { read: 3 })
  expect([await desk.book('7', 'ann'), await desk.book('7', 'ben')]).toEqual(['accepted', 'accepted'])
  expect(await quietDay([desk, await AcceptingHotel.open(dure, { read: 3 })], 2)).toMatchObject({
    reads: 2,
    staleReads: 2,
  })

  await desk.startConsumer()
  const result = await rush([desk, desk, desk], 2, (delayMs) => cluster.sleep(delayMs))
  expect(result).toMatchObject({ sold: 2, soldTwice: 0, accepted: 6, refusedLater: 4 })
  expect(await desk.guestIn('7')).toBe('ann')
})

/** Figures that show none of the lessons: all choices cost the same, and only the safe ones sell rooms twice. */
const surprisingRows: Row[] = choices.map((choice) => ({
  ...choice,
  quiet: { bookingMs: 1_234, readMs: 1_234, reads: 24, staleReads: 0 },
  rush: {
    sold: 12,
    soldTwice: choice.read === 'leader' ? 12 : 0,
    accepted: choice.write === 'logAtOnce' ? 36 : 0,
    refusedLater: 0,
    disputed: 0,
    verdict: 'invalid',
    medianMs: 1_234,
  },
}))

test.for(Object.entries({ en, ko }))('the output in %s explains no effect that did not occur', ([, text]) => {
  const found = findings(surprisingRows, text)
  expect(found.filter((finding) => finding.endsWith(text.unexpected))).toHaveLength(7)
})

test.for(Object.entries({ en, ko }))(
  'the output in %s fits 100 columns, and its table is aligned',
  ([, text]) => {
    const report = new Report(text)
    const widths = (parts: string[]) => parts.join('\n').split('\n').map(widthOf)
    const table = [report.tableHead(), ...surprisingRows.map((row) => report.tableRow(row))]
    const prose = [
      report.introduction({ rooms: 12, delayMs: 100 }),
      report.conclusion(findings(surprisingRows, text)),
    ]
    expect(widthOf('복제본 3')).toBe(8)
    expect(new Set(widths(table)).size).toBe(1)
    expect(Math.max(...widths([...table, ...prose]))).toBeLessThanOrEqual(100)
  },
)
