import { expect, test } from 'vitest'
import { Hotel, type Way } from '../../examples/hotel/hotel.ts'
import { rush } from '../../examples/hotel/rush.ts'
import { testCluster } from '../../src/entries/testing.ts'

const ROOMS = 10

test('with a primary no room is sold twice, and without one every rush sells some so', async ({
  onTestFailed,
}) => {
  await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
  const clients = await Promise.all([1, 2, 3].map((node) => cluster.open({ node })))
  const sell = async (way: Way) => {
    const desks: Hotel[] = []
    for (const client of clients) desks.push(await Hotel.open(client, way))
    return rush(desks, ROOMS)
  }
  expect(await sell('primary')).toMatchObject({ sold: ROOMS, soldTwice: 0, disputed: 0, verdict: 'valid' })
  const { soldTwice, verdict } = await sell({ write: 2, read: 2 })
  expect(soldTwice).toBeGreaterThan(0)
  expect(verdict).toBe('invalid')
})
