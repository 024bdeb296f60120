import { expect, test } from 'vitest'
import { type Desk, openDesk, type Way, ways } from '../../examples/hotel/desk.ts'
import { LogHotel } from '../../examples/hotel/log-hotel.ts'
import { rush } from '../../examples/hotel/rush.ts'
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
