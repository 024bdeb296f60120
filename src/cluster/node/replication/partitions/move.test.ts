import { afterEach, beforeEach, expect, test } from 'vitest'
import type { Dure } from '../../../../app/dure.ts'
import { nodeId } from '../../../../foundation/ids.ts'
import { SimulatedTestCluster } from '../../../../proof/clusters/simulated/simulated-test-cluster.ts'
import type { ClientStore } from '../../../client/client-store.ts'
import { readLayout } from '../../../client/partitions/layout.ts'
import {
  type Cluster,
  movePartition,
  placeKeys,
  setDrained,
} from '../../../client/partitions/move-partitions.ts'

const nodes = (...numbers: number[]) => numbers.map(nodeId)
let cluster: SimulatedTestCluster
let dure: Dure
let operated: Cluster
beforeEach(async () => {
  cluster = new SimulatedTestCluster(5, 11)
  dure = await cluster.open()
  operated = { store: dure.store, voters: nodes(1, 2, 3, 4, 5) }
})
afterEach(() => cluster.close())

test('writes, watches and eventual reads follow a partition away and back', async () => {
  await dure.createKeyspace('orders', { split: 'ring', partitions: 1 })
  const orders = dure.keyspace<number>('orders')
  const atFive = (await cluster.open({ node: 5 })).keyspace<number>('orders')
  await using watch = orders.watch()
  await watch.ready
  const seen: unknown[] = []
  void (async () => {
    for await (const change of watch) seen.push(change)
  })()
  let count = 0
  for (const on of [nodes(1, 2, 3), nodes(4, 3, 2), nodes(1, 5, 3)]) {
    await movePartition(operated, 'orders', 1, on)
    for (let i = 0; i < 30; i++) {
      await orders.put('a', count++, { timeoutMs: 250 })
      await cluster.sleep(100)
    }
    expect((await atFive.get('a', { consistency: 'eventual' })).value).toBe(count - 1)
    await cluster.sleep(2_000)
    expect(seen).toHaveLength(count)
  }
  expect(seen).toMatchObject(Array.from({ length: count }, (_, value) => ({ value })))
})

test('the keys of a lease are deleted with it after they have moved, and a watch reports that', async () => {
  await dure.createKeyspace('seats', { split: 'ring', partitions: 1 })
  const seats = dure.keyspace<number>('seats')
  const holder = await cluster.open()
  const leases = {
    a: await dure.store.lease({ ttlMs: 5_000 }),
    b: await holder.store.lease({ ttlMs: 5_000 }),
  }
  await seats.put('a', 1, { lease: leases.a })
  await holder.keyspace('seats').put('b', 1, { lease: leases.b })
  await using watch = seats.watch()
  await watch.ready
  const seen: string[] = []
  void (async () => {
    for await (const { key } of watch) seen.push(key)
  })()
  await movePartition(operated, 'seats', 1, nodes(4, 5, 3))
  await cluster.sleep(4_000)
  for (const node of [1, 2]) await cluster.kill(node)
  await cluster.sleep(6_000)
  const taken = async () => (await seats.query()).entries.map(({ key }) => key)
  expect(await taken()).toEqual(['a', 'b'])
  await leases.a.release()
  expect(await taken()).toEqual(['b'])
  ;(holder.store as ClientStore).abandon()
  await cluster.sleep(7_000)
  expect(await taken()).toEqual([])
  expect(seen).toEqual(['a', 'b'])
})

test('two operators split one partition at once, while a third one moves another', async () => {
  await dure.createKeyspace('orders', { split: 'range', at: ['t'] })
  const orders = dure.keyspace<string>('orders')
  const keys = ['a', 'h', 'p', 'z']
  for (const key of keys) await orders.put(key, key)
  const other = await cluster.open()
  await Promise.all([
    dure.splitKeyspace('orders', { at: 'e' }),
    other.splitKeyspace('orders', { at: 'm' }),
    movePartition(operated, 'orders', 2, nodes(2, 3, 4)),
  ])
  await cluster.sleep(4_000)
  const { partitions } = (await readLayout(dure.store)).stored.get('orders')!
  expect(partitions.map(({ from }) => from)).toEqual(['', 'e', 'm', 't'])
  expect(partitions.at(-1)!.members).toEqual([2, 3, 4])
  expect((await orders.query()).entries.map(({ value }) => value)).toEqual(keys)
})

test('two operators place tenants at once, and a tenant lives on when the nodes of the others are gone', async () => {
  await dure.createKeyspace('tenants', { split: 'directory' })
  const tenants = dure.keyspace<string>('tenants')
  const keys = ['abc/1', 'acme-2/1', 'acme/1', 'acme/2', 'zeta/1']
  for (const key of keys) await tenants.put(key, key)
  await Promise.all(['acme', 'zeta'].map((name) => placeKeys(operated, 'tenants', name, nodes(4, 5, 3))))
  await cluster.sleep(4_000)
  expect((await tenants.query()).entries.map(({ value }) => value)).toEqual(keys)
  for (const node of [1, 2]) await cluster.kill(node)
  const { entries } = await tenants.query({ partial: true, timeoutMs: 3_000 })
  expect(entries.map(({ value }) => value)).toEqual(['acme/1', 'acme/2', 'zeta/1'])
})

test('drained nodes can be lost, also for a keyspace that is made later', async () => {
  await dure.createKeyspace('before', { split: 'ring', partitions: 3 })
  for (const node of nodes(1, 2)) await setDrained(operated, node, true)
  await dure.createKeyspace('after', { split: 'ring', partitions: 2 })
  await expect(movePartition(operated, 'after', 4, nodes(2))).rejects.toThrow('node 2 is drained')
  await cluster.sleep(4_000)
  for (const node of [1, 2]) await cluster.kill(node)
  for (const name of ['before', 'after']) expect((await dure.keyspace(name).query()).entries).toEqual([])
  // Only three usable nodes remain for three replicas, so the drained node keeps its replicas and only gives up
  // leadership.
  await setDrained(operated, nodeId(3), true)
  await cluster.sleep(100)
  for (const { members } of (await readLayout(dure.store)).maps.get('before')!.partitions) {
    expect(members.toSorted()).toEqual([3, 4, 5])
    expect(members[0]).not.toBe(3)
  }
})
