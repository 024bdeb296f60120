import { expect, test } from 'vitest'
import { stallingDisk } from '../../../runtime/faults/stalling-disk.ts'
import { DrivenCluster, replacing } from './testing/driven-cluster.ts'

const patient = { timeoutMs: 60_000 }

function clusterOf(nodeCount: number, electionTimeoutMs = 400) {
  const disks = Array.from({ length: nodeCount }, () => ({ stallMs: 0 }))
  const cluster = new DrivenCluster(1, {
    nodeCount,
    raft: { electionTimeoutMs },
    wrapRuntime: (runtime, id) =>
      replacing(runtime, { disk: stallingDisk(runtime, runtime.disk, disks[id - 1]!) }),
  })
  return { cluster, disks }
}

test('a single node starts on a disk that is slower than its election timeout', async () => {
  const { cluster, disks } = clusterOf(1, 10)
  disks[0]!.stallMs = 30
  await cluster.play(async () => expect(cluster.node(1).status).toMatchObject({ state: 'leader', term: 1 }))
})

test('a leader is elected that needs the vote of a node with a slow disk', async () => {
  const { cluster, disks } = clusterOf(3)
  await cluster.play(async () => {
    const leader = cluster.node(1).status.leader_id!
    disks[leader % 3]!.stallMs = 2_000
    cluster.kill(leader)
    await cluster.sleep(8_000)
    expect([null, leader]).not.toContain(cluster.node((leader % 3) + 1).status.leader_id)
  })
})

test.each([2, 'all'] as const)(
  'a primary fails over on slow disks (acknowledge: %s)',
  async (acknowledge) => {
    const { cluster, disks } = clusterOf(3)
    await cluster.play(async () => {
      const dure = cluster.open()
      await dure.createKeyspace('orders', { copy: 'primary', acknowledge })
      const orders = dure.keyspace('orders')
      await orders.put('before', 1)
      for (const disk of disks) disk.stallMs = 2_000
      cluster.kill(cluster.node(1).groups[0]!.stateMachine.keyspaces.primaries.placementOf('orders')!.primary)
      await orders.put('after', 2, patient)
      expect((await orders.get('before', patient)).value).toBe(1)
    })
  },
)

test('disks that finish a sync every three seconds do not count as hung', async () => {
  const { cluster, disks } = clusterOf(3)
  await cluster.play(async () => {
    const orders = cluster.open().keyspace('orders')
    const writes = [Promise.resolve(await orders.put('first', 0))]
    const { leader_id, term } = cluster.node(1).status
    for (const disk of disks) disk.stallMs = 3_000
    for (let i = 0; i < 50; i++) {
      writes.push(orders.put(`${i}`, i, patient))
      await cluster.sleep(200)
      for (const id of [1, 2, 3]) expect(cluster.node(id).status).toMatchObject({ leader_id, term })
    }
    await Promise.all(writes)
  })
})
