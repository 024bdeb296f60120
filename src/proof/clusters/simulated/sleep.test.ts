import { expect, test } from 'vitest'
import { SimulatedTestCluster } from './simulated-test-cluster.ts'

test('a simulated cluster sleeps for longer than it waits for a quiet call', async () => {
  await using cluster = new SimulatedTestCluster(1, 1)
  const sessions = (await cluster.open()).keyspace('sessions')
  await sessions.put('alice', 1, { ttlMs: 10.5 * 60_000 })
  await cluster.sleep(11 * 60_000)
  expect((await sessions.get('alice')).exists).toBe(false)
})
