import { beforeAll, expect, test } from 'vitest'
import { createKeyspace } from '../../../blocks/keyspace/create-keyspace.ts'
import type { NodeId } from '../../../foundation/ids.ts'
import { type MarkName, markCounts } from '../../../foundation/marks.ts'
import { byClient } from './testing/by-client.ts'
import { ScenarioCluster } from './testing/scenario-cluster.ts'
import { describeSeeds, testSeeds } from './testing/test-seeds.ts'

const seeds = testSeeds(process.env.DURE_SEED, [1])
beforeAll(() => console.log(describeSeeds(seeds)))

const PARTITIONS = 64

const processOf = ({ world }: ScenarioCluster, id: NodeId) =>
  world.processes.find(({ nodeId }) => nodeId === id)!

/** The groups that `id` leads. */
const ledBy = (cluster: ScenarioCluster, id: NodeId) =>
  cluster.node(id).groups.filter(({ raft }) => raft.role === 'leader')

function countMarks(name: MarkName, run: () => void): number {
  const before = markCounts().get(name)!
  run()
  return markCounts().get(name)! - before
}

/** A cluster of three whose partitions have been idle for long enough to be quiescent. */
async function quiescentCluster(seed: number): Promise<ScenarioCluster> {
  const cluster = new ScenarioCluster(seed, { nodes: 3 })
  cluster.becomeQuiet()
  await byClient(cluster, (store, runtime) =>
    createKeyspace({ store, runtime }, 'visits', {
      copy: 'consensus',
      split: 'ring',
      partitions: PARTITIONS,
    }),
  )
  cluster.run(10 * cluster.electionTimeoutMs)
  return cluster
}

test.for(seeds)(
  'a killed leader is replaced early, and one that loses power by timeout (seed %i)',
  (seed) => {
    const cluster = new ScenarioCluster(seed, { nodes: 3 })
    const seen = new Set<boolean>()
    // The simulator decides at random whether a crash is a power loss or ends only the process. Repeat until both kinds
    // have occurred.
    while (seen.size < 2) {
      cluster.agree()
      const old = cluster.leader()
      const incarnation = processOf(cluster, old).incarnation!
      const crashedMs = cluster.world.nowMs
      cluster.crash(old)
      const { outputLost: hasLostPower } = incarnation
      seen.add(hasLostPower)
      const path = hasLostPower ? 'raft/leader-timed-out' : 'raft/leader-disconnected'
      expect(countMarks(path, () => cluster.leader())).toBeGreaterThan(0)
      expect(cluster.world.nowMs - crashedMs > cluster.electionTimeoutMs / 2).toBe(hasLostPower)
      cluster.restart(old)
    }
  },
)

test.for(seeds)('quiescent partitions survive resets, and fail over together (seed %i)', async (seed) => {
  const cluster = await quiescentCluster(seed)
  const { network } = cluster.world
  const old = cluster.leader()
  const others = cluster.others(old)
  const [leader, first, second] = [old, ...others].map((id) => processOf(cluster, id))
  const terms = () => cluster.node(old).groups.map(({ raft }) => raft.term)
  const before = terms()

  const cancelled = countMarks('raft/suspicion-cancelled-by-reconnect', () => {
    network.reset(leader!, first!)
    network.reset(leader!, second!)
    cluster.run(5 * cluster.electionTimeoutMs)
  })
  expect(cancelled).toBeGreaterThan(0)
  expect(terms(), 'connections that come back cause no election').toEqual(before)

  const campaigns = countMarks('raft/leader-disconnected', () => {
    network.reset(leader!, first!)
    network.cut(leader!, first!)
    cluster.run(3 * cluster.electionTimeoutMs)
    network.heal()
    cluster.run(5 * cluster.electionTimeoutMs)
  })
  expect(campaigns).toBeGreaterThan(0)
  expect(terms(), 'one broken link causes no election').toEqual(before)

  const orphaned = ledBy(cluster, old).map(({ id, raft }) => ({ id, term: raft.term }))
  expect(orphaned.length).toBeGreaterThan(PARTITIONS / 8)
  network.reset(leader!, first!)
  network.reset(leader!, second!)
  network.isolate(leader!)
  cluster.run(0.75 * cluster.electionTimeoutMs)
  const winners = orphaned.map(({ id, term }) =>
    others.find((node) => {
      const { raft } = cluster.group(node, id)
      return raft.role === 'leader' && raft.term === term + 1
    }),
  )
  expect(new Set(winners), 'every group has a leader, and no node leads them all').toEqual(new Set(others))
})

test.for(seeds)('a write that was forwarded to a disconnected leader ends at once (seed %i)', (seed) => {
  const cluster = new ScenarioCluster(seed, { nodes: 3 })
  cluster.agree()
  const leader = cluster.leader()
  const [follower] = cluster.others(leader)
  const proposal = cluster.propose(follower!)
  cluster.world.network.reset(processOf(cluster, leader), processOf(cluster, follower!))
  cluster.run(cluster.heartbeatIntervalMs)
  expect(proposal.outcome).toBe('unknown')
})
