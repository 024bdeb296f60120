import { expect, test } from 'vitest'
import { groupId, nodeId } from '../../../../foundation/ids.ts'
import { partitionsKey } from '../../../../ports/cluster/split-settings.ts'
import { SimulatedTestCluster } from '../../../../proof/clusters/simulated/simulated-test-cluster.ts'
import { decodeMap, encodeMap } from '../../../../protocols/partitions/partition-map.ts'
import { splitPartition } from '../../../../protocols/partitions/split-partition.ts'

test('a split that is interrupted by a long network partition completes when the network heals', async () => {
  const cluster = new SimulatedTestCluster(3, 7)
  const dure = await cluster.open()
  await dure.createKeyspace('orders', { split: 'range', at: ['m'] })
  const orders = dure.keyspace<number>('orders')
  for (const key of ['a', 'd', 'z']) await orders.put(key, 1)
  // Write the split directly to the partition map, skipping the planning phase, so that the test controls its timing.
  const map = decodeMap((await dure.store.get(partitionsKey('orders'))).value!)!
  await dure.store.put(partitionsKey('orders'), encodeMap(splitPartition(map, { at: 'c' }, groupId(2))))
  // Wait until all nodes know of the split, but the partition is not yet sealed (closed to writes).
  await cluster.sleep(12)
  await cluster.partition([[1], [2], [3]])
  await cluster.sleep(40_000)
  await cluster.heal()
  for (const key of ['a', 'd', 'z']) expect((await orders.get(key)).value).toBe(1)
  await dure.close()
})

test('a partition can be split while it moves to other nodes', async () => {
  const cluster = new SimulatedTestCluster(5, 7)
  const dure = await cluster.open()
  await dure.createKeyspace('orders', { split: 'range', at: ['m'] })
  const orders = dure.keyspace<number>('orders')
  for (const key of ['a', 'd', 'z']) await orders.put(key, 1)
  const { value } = await dure.store.get(partitionsKey('orders'))
  const map = decodeMap(value!)!
  const partitions = map.partitions.map((partition) => {
    const others = [1, 2, 3, 4, 5].map(nodeId).filter((node) => !partition.members.includes(node))
    return { ...partition, members: [...others, partition.members[0]!] }
  })
  await dure.store.put(partitionsKey('orders'), encodeMap({ ...map, partitions }))
  await dure.splitKeyspace('orders', { at: 'c' })
  await cluster.sleep(40_000)
  for (const key of ['a', 'd', 'z']) expect((await orders.get(key)).value).toBe(1)
  await dure.close()
})

test('a node that missed a split receives the new partitions if no node has the old one any more', async () => {
  const cluster = new SimulatedTestCluster(3, 7)
  const dure = await cluster.open()
  await dure.createKeyspace('orders', { split: 'range', at: ['m'] })
  const orders = dure.keyspace<number>('orders')
  for (const key of ['a', 'd', 'z']) await orders.put(key, 1)
  await cluster.kill(3)
  await dure.splitKeyspace('orders', { at: 'c' })
  for (const key of ['a', 'd', 'z']) await orders.put(key, 2)
  for (const node of [1, 2]) await cluster.kill(node)
  for (const node of [1, 2, 3]) await cluster.start(node)
  await cluster.sleep(40_000)
  await cluster.kill(1)
  for (const key of ['a', 'd', 'z']) expect((await orders.get(key)).value).toBe(2)
  await dure.close()
})

test('a node that missed a split forms a majority with a node that has restarted since', async () => {
  const cluster = new SimulatedTestCluster(3, 7)
  const dure = await cluster.open()
  await dure.createKeyspace('orders', { split: 'range', at: ['m'] })
  const orders = dure.keyspace<number>('orders')
  await orders.put('a', 1)
  await cluster.kill(3)
  await dure.splitKeyspace('orders', { at: 'c' })
  await orders.put('a', 2)
  // Wait until the tables are flushed.
  await cluster.sleep(60_000)
  await cluster.kill(2)
  await cluster.start(2)
  await orders.put('a', 3)
  await cluster.kill(1)
  await cluster.start(3)
  expect((await orders.get('a', { timeoutMs: 60_000 })).value).toBe(3)
  await dure.close()
})
