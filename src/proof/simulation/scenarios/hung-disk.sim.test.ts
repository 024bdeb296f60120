import { expect, test } from 'vitest'
import { stallingDisk } from '../../../runtime/faults/stalling-disk.ts'
import { DrivenCluster, replacing } from './testing/driven-cluster.ts'
import { testSeeds } from './testing/test-seeds.ts'

const keys = [...'abcdef']
const cases = testSeeds(process.env.DURE_SEED, [1]).flatMap((seed) =>
  ['primary', 'replica'].map((role) => ({ seed, role })),
)

test.each(cases)('a $role whose disk hangs is replaced, and returns (seed $seed)', async ({ seed, role }) => {
  const stalls = Array.from({ length: 4 }, () => ({ stallMs: 0 }))
  const cluster = new DrivenCluster(seed, {
    nodeCount: stalls.length,
    deadAfterMs: 8_000,
    wrapRuntime: (runtime, id) =>
      replacing(runtime, { disk: stallingDisk(runtime, runtime.disk, stalls[id - 1]!) }),
  })
  const catalogOf = (id: number) => cluster.node(id).groups[0]!.stateMachine.keyspaces
  await cluster.play(async () => {
    const dure = cluster.open()
    await dure.createKeyspace('payments', { copy: 'primary', acknowledge: 'all' })
    await dure.createKeyspace('visits', { split: 'ring', partitions: 2 })
    await dure.createKeyspace('carts', {})
    const write = (timeoutMs: number) =>
      Promise.all(
        ['payments', 'visits', 'carts', 'ordinary'].flatMap((name) =>
          keys.map((key) => dure.keyspace(name).put(key, 1, { timeoutMs })),
        ),
      )
    await write(5_000)
    const { primary, copies } = catalogOf(1).primaries.placementOf('payments')!
    const replica = copies.find((id) => id !== primary)!
    const [hung, other] = role === 'primary' ? [primary, replica] : [replica, primary]

    stalls[hung - 1]!.stallMs = Number.POSITIVE_INFINITY
    await write(15_000)
    await cluster.until(() => catalogOf(other).memberHealth.dead.join() === `${hung}`)
    expect(cluster.node(hung).status).toMatchObject({ disk_hung: true, leader_id: null })
    await cluster.until(() => cluster.node(other).status.keyspaces!.every(({ state }) => state === 'healthy'))
    await write(5_000)

    stalls[hung - 1]!.stallMs = 0
    await cluster.until(() => catalogOf(other).memberHealth.dead.length === 0)
    expect(cluster.node(hung).status.disk_hung).toBeUndefined()
    await write(5_000)
  })
})
