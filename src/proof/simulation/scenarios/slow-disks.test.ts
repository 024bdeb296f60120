import { expect, test } from 'vitest'
import { stallingDisk } from '../../../runtime/faults/stalling-disk.ts'
import { DrivenCluster, replacing } from './testing/driven-cluster.ts'

const patient = { timeoutMs: 60_000 }

function clusterOf(nodeCount: number, { electionTimeoutMs = 400, seed = 1 } = {}) {
  const disks = Array.from({ length: nodeCount }, () => ({ stallMs: 0 }))
  const cluster = new DrivenCluster(seed, {
    nodeCount,
    raft: { electionTimeoutMs },
    wrapRuntime: (runtime, id) =>
      replacing(runtime, { disk: stallingDisk(runtime, runtime.disk, disks[id - 1]!) }),
  })
  return { cluster, disks }
}

test('a single node starts on a disk that is slower than its election timeout', async () => {
  const { cluster, disks } = clusterOf(1, { electionTimeoutMs: 10 })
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

test.each([2, 3].flatMap((seed) => [1, 2].map((acknowledge) => ({ seed, acknowledge }))))(
  'a primary that wins an outdated epoch does not block the keyspace (acknowledge: $acknowledge, seed $seed)',
  async ({ seed, acknowledge }) => {
    const { cluster, disks } = clusterOf(5, { seed })
    await cluster.play(async () => {
      const dure = cluster.open()
      await dure.createKeyspace('orders', { copy: 'primary', acknowledge })
      await dure.keyspace('orders').put('before', 1)
      await cluster.sleep(500)
      const placementAt = (id: number) =>
        cluster.node(id).groups[0]!.stateMachine.keyspaces.primaries.placementOf('orders')!
      const { copies, primary, epoch } = placementAt(1)
      const ids = [1, 2, 3, 4, 5]
      const outsider = ids.find((id) => !copies.includes(id))!
      const claimantOf = async (claimed: number) => {
        const informed = () => ids.find((id) => cluster.node(id) && placementAt(id)?.epoch >= claimed)
        await cluster.until(() => informed() !== undefined, 0.1)
        return placementAt(informed()!).primary
      }
      cluster.kill(primary)
      // One candidate is still syncing its vote when another claims the next epoch and crashes.
      const slowDisk = disks[(await claimantOf(epoch + 1)) - 1]!
      slowDisk.stallMs = 4_000
      cluster.start(primary)
      cluster.kill(await claimantOf(epoch + 2))
      await cluster.sleep(20)
      slowDisk.stallMs = 0

      const orders = cluster.open(outsider).keyspace('orders')
      await orders.put('after', 2, patient)
      expect((await orders.get('before', patient)).value).toBe(1)
    })
  },
)

test('a replica with a fast disk becomes primary although its claim waits for slow disks', async () => {
  const { cluster, disks } = clusterOf(5)
  await cluster.play(async () => {
    const dure = cluster.open()
    await dure.createKeyspace('orders', { copy: 'primary', acknowledge: 2 })
    const orders = dure.keyspace('orders')
    await orders.put('before', 1)
    const { copies, primary } = cluster
      .node(1)
      .groups[0]!.stateMachine.keyspaces.primaries.placementOf('orders')!
    for (const [index, disk] of disks.entries()) if (!copies.includes(index + 1)) disk.stallMs = 3_000
    cluster.kill(primary)
    await orders.put('after', 2, patient)
    expect((await orders.get('before', patient)).value).toBe(1)
  })
})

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
