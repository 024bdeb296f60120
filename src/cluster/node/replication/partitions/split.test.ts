import { expect, test } from 'vitest'
import { SimulatedTestCluster } from '../../../../proof/clusters/simulated/simulated-test-cluster.ts'

test('a partition is split while clients count, and each write counts once', async () => {
  const cluster = new SimulatedTestCluster(3, 7)
  const dure = await cluster.open()
  await dure.createKeyspace('orders', { split: 'range', at: ['m'] })
  const orders = dure.keyspace<number>('orders')
  const keys = ['a', 'd', 'h', 'z']
  for (const key of keys) await orders.put(key, 0)
  let isStopped = false
  const counts = keys.map(async (key) => {
    let count = 0
    for (; !isStopped; count++) {
      await dure.transact(async (tx) => tx.put(orders, key, (await tx.get(orders, key)).value! + 1))
    }
    return count
  })
  expect(await dure.splitKeyspace('orders', { at: 'c' })).toEqual({ partition: 1, into: [3, 4] })
  // Kill node 2 right after the split, while its unflushed rows exist only in its log and not in its tables.
  await cluster.kill(2)
  expect(await dure.splitKeyspace('orders', { at: 'f' })).toEqual({ partition: 4, into: [5, 6] })
  await cluster.start(2)
  await cluster.sleep(100)
  isStopped = true
  const counted = await cluster.run(() => Promise.all(counts))
  for (const [i, key] of keys.entries()) expect((await orders.get(key)).value).toBe(counted[i])
  const found: string[] = []
  for await (const { key } of orders.list()) found.push(key)
  expect(found).toEqual(keys)
  await dure.close()
})

test('no client waits for an election when a partition is split', async () => {
  const cluster = new SimulatedTestCluster(5, 4)
  const dure = await cluster.open()
  await dure.createKeyspace('orders', { split: 'range', at: ['m'] })
  const orders = dure.keyspace<number>('orders')
  for (const key of ['a', 'd']) await orders.put(key, 0)
  let isStopped = false
  const writes = ['a', 'd'].map(async (key) => {
    for (let count = 1; !isStopped; count++) await orders.put(key, count, { timeoutMs: 300 })
  })
  await dure.splitKeyspace('orders', { at: 'c' })
  await cluster.sleep(1_000)
  isStopped = true
  await cluster.run(() => Promise.all(writes))
  await dure.close()
})

test('an invalid split point is refused, with the valid choices', async () => {
  const cluster = new SimulatedTestCluster(1, 3)
  const dure = await cluster.open()
  await dure.createKeyspace('orders', { split: 'range', at: ['m'] })
  await dure.createKeyspace('visits', { split: 'ring', partitions: 2 })
  await expect(dure.splitKeyspace('orders', { at: 'm' })).rejects.toThrow('partition 2 begins at "m" already')
  await expect(dure.splitKeyspace('orders', { partition: 1 })).rejects.toThrow('name the key to split at')
  await expect(dure.splitKeyspace('visits', { at: 'm' })).rejects.toThrow('name a partition')
  await expect(dure.splitKeyspace('visits', { partition: 9 })).rejects.toThrow('there is no partition 9')
  await expect(dure.splitKeyspace('other', { at: 'm' })).rejects.toThrow('has no partitions')
  await dure.close()
})
