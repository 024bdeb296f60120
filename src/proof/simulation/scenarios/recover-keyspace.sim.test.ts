import { describe, expect, test } from 'vitest'
import { Dure } from '../../../app/dure.ts'
import { movePartition } from '../../../cluster/client/partitions/move-partitions.ts'
import { groupId, nodeId } from '../../../foundation/ids.ts'
import { Simulation } from '../../../runtime/simulated/simulation.ts'
import { playToEnd } from '../../operations/run-operations-seed.ts'
import { SimulatedOperator } from '../../operations/simulated-operator.ts'
import { pendingPartitionWork } from '../pending-partition-work.ts'
import { DrivenCluster } from './testing/driven-cluster.ts'
import { testSeeds } from './testing/test-seeds.ts'

const call = { timeoutMs: 20_000 }
const read = async (dure: Dure, key: string) => (await dure.keyspace('visits').get(key, call)).value
const write = (dure: Dure, key: string, value: number) => dure.keyspace('visits').put(key, value, call)
const mapOf = (cluster: DrivenCluster) =>
  cluster.node(5).groups[0]!.stateMachine.keyspaces.maps.get('visits')!
const isDecided = (cluster: DrivenCluster) => mapOf(cluster).partitions[0]!.id !== 1
const settled = (cluster: DrivenCluster, ...nodes: number[]) =>
  cluster.until(() => pendingPartitionWork(nodes.map((id) => cluster.node(id))) === undefined, 1_000)
const move = ({ store }: Dure, id: number, ...nodes: number[]) =>
  movePartition({ store, voters: [1, 2, 3, 4, 5, 6, 7].map(nodeId), call }, 'visits', id, nodes.map(nodeId))

describe.for(testSeeds(process.env.DURE_SEED, [1]))('seed %i', (seed) => {
  /** Partition 1 has the keys before "m", on nodes 1 (its leader), 2 and 3. Partition 2 has a majority on 4 and 5. */
  function play(body: (cluster: DrivenCluster, dure: Dure) => Promise<void>, nodeCount = 5): Promise<void> {
    const cluster = new DrivenCluster(seed, { nodeCount })
    return cluster.play(async () => {
      const dure = cluster.open()
      await dure.createKeyspace('visits', { split: 'range', at: ['m'] }, call)
      for (const key of ['a', 'd', 'z']) await write(dure, key, 1)
      await cluster.sleep(2_000)
      expect(mapOf(cluster).partitions[0]!.members).toEqual([1, 2, 3])
      await body(cluster, dure)
    })
  }

  test('a partition continues after its majority was removed by force, and regains its replicas', () =>
    play(async (cluster, dure) => {
      cluster.kill(1, 2)
      await cluster.sleep(3_000)
      for (const node of [1, 2]) await cluster.members().remove(node, { force: true })
      const recovered = cluster.open().recoverKeyspace('visits', call)
      await cluster.until(() => isDecided(cluster))
      await dure.keyspace('visits').put('z', 2, { timeoutMs: 3_000 })
      expect(await recovered).toMatchObject([
        { partition: 1, missing: [1, 2], survivor: 3, isOutdated: false },
      ])
      expect(await read(dure, 'a')).toBe(1)
      await settled(cluster, 3, 4, 5)
      cluster.kill(3)
      expect(await read(dure, 'd')).toBe(1)
    }))

  test('a write that was in flight when the majority was lost fails with an unknown outcome, and the next one succeeds', () =>
    play(async (cluster, dure) => {
      for (const id of [1, 2]) cluster.process(id).pause()
      const cut = dure.keyspace('visits').put('a', 2, { timeoutMs: 120_000 })
      const failed = expect(cut).rejects.toMatchObject({ code: 'unavailable', outcome: 'unknown' })
      await cluster.open(4).recoverKeyspace('visits', call)
      await failed
      await write(dure, 'a', 3)
    }))

  test('a node that returns after its replicas were rebuilt reports no partition without a leader', () => {
    const cluster = new DrivenCluster(seed, { nodeCount: 4, deadAfterMs: 4_000 })
    return cluster.play(async () => {
      await cluster.open().createKeyspace('visits', { split: 'ring', partitions: 2 }, call)
      await cluster.sleep(2_000)
      expect(cluster.node(2).status.partitions!.kept).not.toEqual([])
      cluster.kill(2)
      await cluster.sleep(20_000)
      cluster.start(2)
      await cluster.sleep(2_000)
      for (let second = 0; second < 3; second++, await cluster.sleep(1_000))
        expect(cluster.node(2).status.partitions!.without_leader).toEqual([])
    })
  })

  test('an acknowledged write survives although the survivor never learned that it was committed', () =>
    play(async (cluster, dure) => {
      cluster.kill(2)
      const { version } = await write(dure, 'a', 2)
      cluster.partition([1], [3, 4, 5])
      cluster.kill(1)
      await cluster.sleep(1_000)
      expect(cluster.node(3).group(groupId(1))!.appliedIndex).toBeLessThan(version)
      await dure.recoverKeyspace('visits', call)
      expect(await dure.keyspace('visits').get('a')).toMatchObject({ value: 2, version })
    }))

  test.for(['running', 'restarted', 'paused'])('the old majority is fenced if it was cut off and %s', (how) =>
    play(async (cluster, dure) => {
      const stale = cluster.open(1)
      await write(stale, 'a', 1)
      await cluster.sleep(100)
      cluster.partition([1, 2], [3, 4, 5])
      const lost = await write(stale, 'a', 2)
      if (how === 'restarted') cluster.kill(1, 2)
      if (how === 'paused') for (const id of [1, 2]) cluster.process(id).pause()
      await cluster.open(4).recoverKeyspace('visits', call)
      if (how === 'restarted') cluster.start(1, 2)
      if (how === 'paused') for (const id of [1, 2]) cluster.process(id).resume()
      await expect(stale.keyspace('visits').put('a', 3)).rejects.toThrow()
      await expect(stale.keyspace('visits').get('a')).rejects.toThrow()
      expect(await read(cluster.open(4), 'a')).toBe(1)
      expect((await write(cluster.open(4), 'a', 4)).version).toBeGreaterThan(lost.version + 1e9)
      cluster.world.network.heal()
      for (const client of [stale, dure]) expect(await read(client, 'a')).toBe(4)
      await settled(cluster, 1, 2, 3, 4, 5)
    }),
  )

  test('a recovery is refused while the majority lives, also if it returns during the confirmation', () =>
    play(async (cluster, dure) => {
      cluster.kill(1)
      await expect(dure.recoverKeyspace('visits', call)).rejects.toThrow(
        'every partition of visits has a majority',
      )
      cluster.kill(2)
      await expect(dure.recoverKeyspace('visits', { ...call, partitions: [1, 2] })).rejects.toThrow(
        'partition 2 of',
      )
      expect(await dure.recoverKeyspace('visits', { ...call, dryRun: true })).toHaveLength(1)
      const confirm = () => {
        cluster.start(2)
        return cluster.sleep(200)
      }
      await expect(dure.recoverKeyspace('visits', { ...call, confirm })).rejects.toThrow(
        'nothing was changed',
      )
      expect(isDecided(cluster)).toBe(false)
    }))

  test('of two concurrent recoveries, one takes effect', () =>
    play(async (cluster, dure) => {
      cluster.kill(1, 2)
      await cluster.sleep(6_000)
      const both = Promise.allSettled([4, 5].map((id) => cluster.open(id).recoverKeyspace('visits', call)))
      await cluster.until(() => isDecided(cluster))
      await expect(dure.recoverKeyspace('visits', call)).rejects.toThrow('already being recovered')
      expect((await both).map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected'])
      expect(mapOf(cluster).partitions.map(({ id }) => id)).toEqual([3, 2])
    }))

  test.for([0, 11_001, 11_003, 11_600])(
    'the survivor resumes after a crash %i ms into the recovery',
    (afterMs) =>
      play(async (cluster, dure) => {
        cluster.kill(1, 2)
        const recovered = dure.recoverKeyspace('visits', call)
        await cluster.until(() => cluster.node(3).group(groupId(1)) === undefined, 1)
        await cluster.sleep(afterMs)
        cluster.kill(3)
        cluster.start(3)
        await recovered
        expect(await read(dure, 'a')).toBe(1)
      }),
  )

  test('if the survivor dies too, a second recovery takes the best of the fenced replicas', () =>
    play(async (cluster, dure) => {
      cluster.kill(1)
      await write(dure, 'a', 2)
      cluster.kill(2)
      const failed = dure.recoverKeyspace('visits', call).catch((error: unknown) => error)
      await cluster.until(() => isDecided(cluster))
      cluster.kill(3)
      cluster.start(1, 2)
      expect(await failed).toMatchObject({ outcome: 'unknown' })
      expect(await dure.recoverKeyspace('visits', call)).toMatchObject([{ survivor: 2 }])
      cluster.start(3)
      expect(await read(dure, 'a')).toBe(2)
      await cluster.sleep(1_000)
      await settled(cluster, 1, 2, 3, 4, 5)
    }))

  test('a partition without a survivor restarts empty only on request', () =>
    play(async (cluster, dure) => {
      cluster.kill(1, 2, 3)
      await expect(dure.recoverKeyspace('visits', call)).rejects.toThrow('--allow-empty')
      expect(await dure.recoverKeyspace('visits', { ...call, allowEmpty: true })).toMatchObject([
        { survivor: null },
      ])
      cluster.start(1, 2, 3)
      expect((await write(dure, 'b', 1)).version).toBeGreaterThan(1e9)
      await cluster.sleep(2_000)
      expect([await read(dure, 'a'), await read(dure, 'z')]).toEqual([undefined, 1])
    }, 7))

  test('a watch ends as compacted, and a new one follows the recovered partition', () =>
    play(async (cluster, dure) => {
      const before = dure.keyspace('visits').watch()
      await before.ready
      const ended = before[Symbol.asyncIterator]()
        .next()
        .catch((error: unknown) => error)
      cluster.kill(1, 2)
      await cluster.open().recoverKeyspace('visits', call)
      expect(await ended).toMatchObject({ code: 'compacted' })
      const after = dure.keyspace('visits').watch()
      await after.ready
      await write(dure, 'b', 1)
      expect((await after[Symbol.asyncIterator]().next()).value).toMatchObject({ key: 'b' })
    }))

  test.for([
    ['a', 'z'],
    ['z', 'a'],
  ])('a committed transaction over %s and %s is finished after the recovery', (keys) =>
    play(async (cluster, dure) => {
      cluster.kill(2)
      await dure.transact(async (tx) => {
        for (const key of keys) tx.put(dure.keyspace('visits'), key, 2)
      })
      cluster.kill(1)
      await dure.recoverKeyspace('visits', call)
      expect([await read(dure, 'a'), await read(dure, 'z')]).toEqual([2, 2])
    }),
  )

  test('a survivor that missed a split supplies both halves from the parent', () =>
    play(async (cluster, dure) => {
      cluster.kill(3)
      await dure.splitKeyspace('visits', { at: 'c' })
      await write(dure, 'a', 2)
      cluster.kill(1, 2)
      cluster.start(3)
      const half = { survivor: 3, isOutdated: true }
      expect(await dure.recoverKeyspace('visits', call)).toMatchObject([half, half])
      expect([await read(dure, 'a'), await read(dure, 'd')]).toEqual([1, 1])
      cluster.start(1, 2)
      await cluster.sleep(1_000)
      await settled(cluster, 1, 2, 3, 4, 5)
    }))

  test('a planned split and a move are cancelled, and the recovered partition can be split and deleted', () =>
    play(async (cluster, dure) => {
      cluster.kill(1, 2)
      await move(dure, 1, 4, 5, 1)
      const split = dure.splitKeyspace('visits', { at: 'c' }).catch(String)
      await dure.recoverKeyspace('visits', call)
      expect(await split).toContain('a recovery cancelled the split')
      expect(await dure.splitKeyspace('visits', { at: 'c' })).toEqual({ partition: 5, into: [6, 7] })
      expect([await read(dure, 'a'), await read(dure, 'd')]).toEqual([1, 1])
      cluster.start(1, 2)
      await cluster.sleep(2_000)
      expect(await dure.deleteKeyspace('visits', call)).toBe(true)
    }))

  test('a primary keyspace that cannot elect continues after the commands that the refusal names', () =>
    play(async (cluster, dure) => {
      await dure.createKeyspace('logs', { copy: 'primary' })
      await dure.keyspace('logs').put('a', 1, { acknowledge: 3 })
      const { copies } = cluster.node(5).groups[0]!.stateMachine.keyspaces.primaries.placementOf('logs')!
      cluster.kill(...copies.slice(1))
      await cluster.sleep(6_000)
      const advice = String(await dure.recoverKeyspace('logs', call).catch(String))
      const named = [...advice.matchAll(/dure member remove (\d) --force/g)].map(([, node]) => Number(node))
      expect(named.toSorted()).toEqual(copies.slice(1))
      for (const node of named) await cluster.members().remove(node, { force: true })
      await dure.keyspace('logs').put('b', 1, call)
      expect((await dure.keyspace('logs').get('a', call)).value).toBe(1)
    }))

  test('a recovered keyspace is backed up and restored', async () => {
    const world = new Simulation({ seed })
    const operator = new SimulatedOperator(world)
    const open = () => operator.connect().then(({ store, runtime }) => new Dure(store, runtime))
    const error = await playToEnd(world, async () => {
      await operator.up(5)
      const dure = await open()
      await dure.createKeyspace('visits', { split: 'range', at: ['m'] }, call)
      await operator.kill(2)
      await write(dure, 'a', 1)
      await operator.kill(1)
      await dure.recoverKeyspace('visits', call)
      await operator.backup({ allowIncomplete: false })
      await operator.restore(3)
      expect(await read(await open(), 'a')).toBe(1)
    })
    if (error !== undefined) throw error
  })
})
