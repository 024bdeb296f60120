import { expect, test } from 'vitest'
import { sleep } from '../../../../blocks/core/block-context.ts'
import { createKeyspace } from '../../../../blocks/keyspace/create-keyspace.ts'
import { text, utf8 } from '../../../../foundation/bytes.ts'
import { groupId, nodeId } from '../../../../foundation/ids.ts'
import { prefixRange } from '../../../../ports/key-value/prefix-range.ts'
import { absent } from '../../../../ports/key-value/version.ts'
import { ExactSuccessors } from '../../../../proof/simulation/invariants/exact-successors.ts'
import { JointMoves } from '../../../../proof/simulation/invariants/joint-moves.ts'
import { PartitionMaps } from '../../../../proof/simulation/invariants/partition-maps.ts'
import { pendingPartitionWork } from '../../../../proof/simulation/pending-partition-work.ts'
import { byClient } from '../../../../proof/simulation/scenarios/testing/by-client.ts'
import { ScenarioCluster } from '../../../../proof/simulation/scenarios/testing/scenario-cluster.ts'
import { testSeeds } from '../../../../proof/simulation/scenarios/testing/test-seeds.ts'
import { movePartition } from '../../../client/partitions/move-partitions.ts'
import { splitKeyspace } from '../../../client/partitions/split-keyspace.ts'
import type { EmbeddedNode } from '../../host/node.ts'

const [seed = 1] = testSeeds(process.env.DURE_SEED, [1])
const keyOf = (name: string) => utf8(`visits\0${name}`)
const mapOn = (node: EmbeddedNode) => node.groups[0]!.stateMachine.keyspaces.maps.get('visits')
const partitionOn = (node: EmbeddedNode, id = 1) => node.group(groupId(id))
const membershipOn = (node: EmbeddedNode) => partitionOn(node)?.raft.membership

/**
 * The steps after which the test crashes nodes, each with a check for whether a node has reached it. Partition 1 starts
 * on nodes 1, 2 and 3. It is either split into partitions 2 and 3, or moved from node 1 to node 4.
 */
const steps: Readonly<Record<'split' | 'move', Readonly<Record<string, (node: EmbeddedNode) => unknown>>>> = {
  split: {
    'the plan': (node) => mapOn(node)?.planned,
    'the new map': (node) => mapOn(node)?.partitions.length === 2,
    'the seal': (node) => partitionOn(node)?.stateMachine.ownedRange.isSealed,
    'the beginning of a successor': (node) => partitionOn(node, 2) ?? partitionOn(node, 3),
    'the end of the parent': (node) => mapOn(node)?.partitions[0]?.parents?.[0]?.isGone,
  },
  move: {
    'the new map': (node) => mapOn(node)?.partitions[0]?.members[0] === 4,
    'the learner': (node) => membershipOn(node)?.learners.length,
    'the joint membership': (node) => membershipOn(node)?.votersOutgoing.length,
    'the last membership': (node) =>
      membershipOn(node)?.voters.includes(nodeId(4)) && membershipOn(node)!.votersOutgoing.length === 0,
  },
}

/** The sets of nodes to crash: all nodes together and, if `DURE_SEED` is set, also each node on its own. */
const victims = [[1, 2, 3, 4], ...(process.env.DURE_SEED === undefined ? [] : [[1], [2], [3], [4]])]
const cases = (['split', 'move'] as const).flatMap((change) =>
  Object.keys(steps[change]).flatMap((step) => victims.map((nodes) => ({ change, step, nodes }))),
)

test.for(cases)(
  'a $change loses no write when nodes $nodes crash after $step',
  async ({ change, step, nodes }) => {
    const watched = new PartitionMaps()
    const invariants = [watched, new ExactSuccessors(watched.maps), new JointMoves()]
    const cluster = new ScenarioCluster(seed, { nodes: 4, invariants })
    const all = () => cluster.ids.map((id) => cluster.node(id))
    cluster.becomeQuiet()
    const written: string[] = []
    let hasCrashed = false
    const crashAtStep = (): void => {
      if (!all().some(steps[change][step]!)) return void cluster.world.after(0.1, crashAtStep)
      hasCrashed = true
      for (const node of nodes) cluster.restart(nodeId(node))
    }
    await byClient(cluster, async (store, runtime) => {
      await createKeyspace({ store, runtime }, 'visits', { copy: 'consensus', split: 'ring', partitions: 1 })
      const write = async (): Promise<void> => {
        const name = `key-${1_000 + written.length}`
        // `ifVersion: absent` makes the put fail if it is applied twice.
        await store.put(keyOf(name), utf8(name), { ifVersion: absent, timeoutMs: 20_000 })
        written.push(name)
      }
      for (let i = 0; i < 8; i++) await write()
      cluster.world.after(0, crashAtStep)
      const changed =
        change === 'split'
          ? splitKeyspace(store, 'visits', { partition: 1 }, { timeoutMs: 20_000 })
          : movePartition({ store, voters: cluster.ids }, 'visits', 1, [4, 2, 3].map(nodeId))
      for (let pauseMs = 0; !hasCrashed; pauseMs++) await write().then(() => sleep(runtime, pauseMs))
      await changed
      await write()
    })
    cluster.run(2_000)
    for (let seconds = 0; seconds < 120 && pendingPartitionWork(all()) !== undefined; seconds++)
      cluster.run(1_000)
    expect(pendingPartitionWork(all())).toBeUndefined()
    await byClient(cluster, async (store) => {
      const found: string[] = []
      for await (const { value } of store.range(prefixRange(keyOf('')))) found.push(text(value))
      expect(found).toEqual(written)
    })
  },
)
