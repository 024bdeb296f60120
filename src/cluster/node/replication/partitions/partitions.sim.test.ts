import { afterEach, beforeEach, expect, test } from 'vitest'
import type { Dure } from '../../../../app/dure.ts'
import { nodeId } from '../../../../foundation/ids.ts'
import { partitionsKey } from '../../../../ports/cluster/split-settings.ts'
import { absent } from '../../../../ports/key-value/version.ts'
import { SimulatedTestCluster } from '../../../../proof/clusters/simulated/simulated-test-cluster.ts'
import { decodeMap, encodeMap } from '../../../../protocols/partitions/partition-map.ts'

let cluster: SimulatedTestCluster
let dure: Dure
beforeEach(async () => {
  cluster = new SimulatedTestCluster(5, 7)
  dure = await cluster.open()
})
afterEach(() => dure.close())

async function keysOf(keyspace: string, options = {}): Promise<string[]> {
  const keys: string[] = []
  for await (const { key } of dure.keyspace(keyspace).list(options)) keys.push(key)
  return keys
}

test('a split keyspace is used like any other keyspace', async () => {
  await dure.createKeyspace('visits', { split: 'ring', partitions: 6 })
  await dure.createKeyspace('visits', { split: 'ring', partitions: 6 })
  const visits = dure.keyspace<number>('visits')
  const names = Array.from({ length: 20 }, (_, i) => `user-${i}`)
  for (const [i, name] of names.entries()) await visits.put(name, i)
  expect((await visits.get('user-7')).value).toBe(7)
  expect(await visits.delete('user-7')).toEqual({ existed: true })
  expect((await visits.get('user-7')).exists).toBe(false)
  await expect(visits.put('user-8', 0, { ifVersion: absent })).rejects.toMatchObject({
    code: 'comparison-failed',
  })
  await visits.put('user-7', 7, { ifVersion: absent })

  expect(await keysOf('visits')).toEqual(names.toSorted())
  expect(await keysOf('visits', { prefix: 'user-1' })).toEqual(
    names.filter((name) => name.startsWith('user-1')).sort(),
  )
  expect(await keysOf('visits', { limit: 3 })).toEqual(['user-0', 'user-1', 'user-10'])
  expect(await keysOf('visits', { limit: 2, reverse: true })).toEqual(['user-9', 'user-8'])
})

test('operations that a split keyspace does not support are refused', async () => {
  await dure.createKeyspace('orders', { split: 'range', at: ['m'] })
  const orders = dure.keyspace<number>('orders')
  const put = (key: string) => ({ kind: 'put', key, value: 1 }) as const
  expect(await orders.commit({ operations: [put('a'), put('b')] })).toMatchObject({ committed: true })
  const unsupported = { code: 'unsupported', outcome: 'failed' }
  const both = { operations: [put('a'), put('z')] }
  await expect(orders.commit({ ...both, idempotencyKey: 'once' })).rejects.toMatchObject(unsupported)
  await expect(
    dure.transact(async (tx) => {
      for await (const { key } of await tx.list(orders)) tx.put(orders, key, 2)
    }),
  ).rejects.toMatchObject(unsupported)
  await expect(dure.createKeyspace('orders', { split: 'ring' })).rejects.toMatchObject({ code: 'invalid' })
  await dure.keyspace('default').put('x', 1)
  await expect(dure.createKeyspace('default', { split: 'ring' })).rejects.toThrow('has keys already')
})

test('writes continue while each node is killed in turn, and partitions survive a restart of all nodes', async () => {
  await dure.createKeyspace('visits', { split: 'ring', partitions: 5 })
  const visits = dure.keyspace<number>('visits')
  for (let i = 0; i < 10; i++) await visits.put(`user-${i}`, i)
  for (const node of cluster.nodes) {
    await cluster.kill(node)
    for (let i = 0; i < 10; i++) await visits.put(`user-${i}`, i + node)
    await cluster.start(node)
  }
  for (const node of cluster.nodes) await cluster.kill(node)
  for (const node of cluster.nodes) await cluster.start(node)
  expect((await visits.get('user-3')).value).toBe(8)
  expect(await keysOf('visits')).toHaveLength(10)
})

test('a node whose replica has moved forwards requests to the current replicas of the partition', async () => {
  await dure.createKeyspace('orders', { split: 'range', at: ['m'] })
  const { value } = await dure.store.get(partitionsKey('orders'))
  const map = decodeMap(value!)!
  const [first, ...others] = map.partitions
  const gone = first!.members[0]!
  const coming = cluster.nodes.map(nodeId).filter((node) => !first!.members.includes(node))
  const members = [...coming, ...first!.members].filter((node) => node !== gone).slice(0, 3)
  const moved = { ...map, partitions: [{ ...first!, members }, ...others] }
  const client = await cluster.open({ node: gone })
  const orders = client.keyspace<number>('orders')
  await orders.put('a', 1)
  await dure.store.put(partitionsKey('orders'), encodeMap(moved))
  await cluster.sleep(15_000)
  await orders.put('a', 2)
  // Kill the partition's new leader, so that the forwarding node has to find the next one.
  await cluster.kill(members[0]!)
  await dure.keyspace('orders').put('a', 3)
  expect((await orders.get('a')).value).toBe(3)
  expect((await orders.get('a', { consistency: 'eventual' })).value).toBe(3)
  await client.close()
})
