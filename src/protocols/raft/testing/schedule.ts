import { utf8 } from '../../../foundation/bytes.ts'
import { type NodeId, nodeId } from '../../../foundation/ids.ts'
import type { MembershipStep } from '../membership.ts'
import { Cluster } from './cluster.ts'

/** A small xorshift generator, so that a schedule depends only on its seed. */
export function seeded(seed: number): () => number {
  let state = seed | 0 || 0x9e3779b9
  return () => {
    state ^= state << 13
    state ^= state >>> 17
    state ^= state << 5
    return (state >>> 0) / 2 ** 32
  }
}

export interface ScheduleReport {
  readonly elections: number
  readonly committed: number
  readonly snapshots: number
  readonly archiveReads: number
  readonly memberships: number
  readonly reads: number
  readonly crashes: number
}

const NODES_MAX = 6

/**
 * Runs a few nodes under a random schedule: lost, duplicated and reordered messages; partitions; delayed writes;
 * crashes that lose unsynced writes; compaction, snapshots, membership changes, reads and transfers. Then all faults
 * are healed, and the cluster must converge.
 */
export function runSchedule(seed: number, steps: number): ScheduleReport {
  const random = seeded(seed)
  const pick = (count: number) => Math.floor(random() * count)
  const count = { elections: 0, snapshots: 0, archiveReads: 0, memberships: 0, reads: 0, crashes: 0 }
  const cluster = new Cluster({
    voters: [1, 3, 3, 3, 4, 5][pick(6)]!,
    config: {
      random,
      appendBytesMax: [20, 60, 1_000][pick(3)]!,
      inflightMessagesMax: [1, 2, 8][pick(3)]!,
      inflightBytesMax: [50, 1_000][pick(2)]!,
      uncommittedBytesMax: [200, 10_000][pick(2)]!,
      durableProgressTimeoutMs: [400, 5_000][pick(2)]!,
    },
    archiveLimits: [
      undefined,
      { snapshotBytes: 0, silentMsMax: 500 },
      { snapshotBytes: 2_000, silentMsMax: 5_000 },
    ][pick(3)],
    observe: (_, event, effects) => {
      if (event.type === 'archive-read') count.archiveReads++
      for (const effect of effects) {
        if (effect.type === 'role' && effect.role === 'leader') count.elections++
        if (effect.type === 'install-snapshot') count.snapshots++
        if (effect.type === 'membership') count.memberships++
        if (effect.type === 'read') count.reads++
      }
    },
  })
  const { network, nodes } = cluster
  // Swarm testing: each schedule enables its own kinds and rates of faults.
  const lossRate = random() < 0.5 ? random() * 0.3 : 0
  const copyRate = random() < 0.5 ? random() * 0.3 : 0
  const reorders = random() < 0.6
  const crashWeight = random() < 0.6 ? 2 : 0
  const cutWeight = random() < 0.6 ? 2 : 0
  const changeWeight = random() < 0.5 ? 3 : 0
  const compactWeight = random() < 0.7 ? 3 : 0
  const slowDisks = random() < 0.5
  // The disk of one node may lag far behind the others.
  const laggard = random() < 0.5 ? 1 + pick(5) : 0
  let cut = new Set<number>()
  // Half of the schedules pause nodes. Messages to a paused node stay in the network until it resumes.
  const pauseWeight = random() < 0.5 ? 2 : 0
  let paused: NodeId | undefined
  const anyNode = () => [...nodes.keys()][pick(nodes.size)]!
  const someLeader = () => (random() < 0.8 ? cluster.leader?.id : undefined) ?? anyNode()

  const deliver = (times: number) => {
    for (let i = 0; i < times && network.length > 0; i++) {
      const at = reorders ? pick(network.length) : 0
      const message = network[at]!
      if (message.to === paused) continue
      if (cut.has(message.from) !== cut.has(message.to) || random() < lossRate) network.splice(at, 1)
      else {
        if (random() < copyRate) network.push(message)
        cluster.deliverAt(at)
      }
    }
    if (network.length > 400) network.splice(0, network.length - 400)
  }
  const change = (): MembershipStep => {
    const kind = (['add-voter', 'add-learner', 'remove'] as const)[pick(3)]!
    const node = nodeId(1 + pick(NODES_MAX))
    if (kind !== 'remove' && !nodes.has(node)) cluster.add(node)
    return { kind, node }
  }

  const actions: readonly [number, () => void][] = [
    [30, () => deliver(1 + pick(8))],
    [
      20,
      () => {
        const id = anyNode()
        if (id === paused) return
        if (id !== laggard) cluster.persist(id, slowDisks ? 1 + pick(3) : undefined)
        else if (random() < 0.2) cluster.persist(id, 1)
      },
    ],
    [10, () => cluster.advance(pick(60), paused)],
    [2, () => cluster.advance(pick(700), paused)],
    [1, () => cluster.tick(anyNode())],
    [
      12,
      () =>
        cluster.propose(someLeader(), ...Array.from({ length: 1 + pick(4) }, () => utf8(`${pick(1_000)}`))),
    ],
    [4, () => cluster.read(someLeader())],
    [8, () => cluster.workOnTable(anyNode())],
    [3, () => cluster.node(anyNode()).flushTable()],
    [
      cutWeight,
      () => {
        // Inject false reports about the connection to the leader, because Raft's safety must not depend on them being
        // true.
        const type = random() < 0.8 ? 'disconnected' : 'reconnected'
        cluster.step(anyNode(), { type, nowMs: cluster.nowMs, from: someLeader() })
      },
    ],
    [1, () => cluster.transfer(someLeader(), anyNode())],
    [
      pauseWeight,
      () => {
        const resumed = paused
        paused = resumed === undefined ? someLeader() : undefined
        // Read from the node that has just resumed, to check that it does not return stale state.
        if (resumed !== undefined) cluster.read(resumed)
      },
    ],
    [compactWeight, () => cluster.compact(anyNode(), pick(3) * 60)],
    [compactWeight / 6, () => cluster.node(someLeader()).archive.giveUp(pick(5))],
    [
      changeWeight,
      () => {
        const transition = (['auto', 'auto', 'joint', 'joint-explicit'] as const)[pick(4)]!
        cluster.change(someLeader(), { transition, steps: Array.from({ length: pick(4) }, change) })
      },
    ],
    [
      crashWeight,
      () => {
        const node = cluster.node(anyNode())
        if (!node.isUp) cluster.restart(node.id)
        else if (node.disk.table.membership.voters.length > 0 || random() < 0.2) {
          count.crashes++
          cluster.crash(node.id, pick(node.logWrites.length + 1))
          if (random() < 0.5) cluster.restart(node.id)
        }
      },
    ],
    [cutWeight, () => (cut = random() < 0.4 ? new Set() : new Set([someLeader(), anyNode()].slice(pick(2))))],
    [
      6,
      () => {
        for (const id of nodes.keys()) if (id !== laggard && id !== paused) cluster.persist(id)
        deliver(20)
      },
    ],
  ]
  const total = actions.reduce((sum, [weight]) => sum + weight, 0)
  for (let i = 0; i < steps; i++) {
    let left = random() * total
    for (const [weight, act] of actions) {
      left -= weight
      if (left < 0) {
        act()
        break
      }
    }
  }

  // Heal. Whatever happened, the cluster must make progress again and agree.
  cut = new Set()
  for (const node of nodes.values()) if (!node.isUp) cluster.restart(node.id)
  let token = 0
  for (let tries = 0; ; tries++) {
    cluster.run(500)
    const leader = cluster.leader
    if (leader !== undefined) {
      const answer = cluster.answers.get(token)
      if (
        answer?.type === 'proposed' &&
        leader.raft.commitIndex >= answer.firstIndex &&
        answer.term === leader.raft.term
      )
        break
      token = cluster.propose(leader.id, utf8('last'))
    }
    if (tries > 40)
      throw new Error(`liveness: no progress after healing (seed ${seed}): ${describe(cluster)}`)
  }
  for (let tries = 0; !agrees(cluster); tries++) {
    cluster.run(500)
    if (tries > 40)
      throw new Error(`liveness: no agreement after healing (seed ${seed}): ${describe(cluster)}`)
  }
  return { ...count, committed: cluster.safety.committedIndex }
}

function agrees(cluster: Cluster): boolean {
  const leader = cluster.leader
  if (leader === undefined || leader.raft.membership.autoLeave) return false
  const { voters, votersOutgoing, learners } = leader.raft.membership
  return [...voters, ...votersOutgoing, ...learners].every((id) => {
    const { table } = cluster.node(id)
    return table.index === leader.raft.lastIndex && table.digest === leader.table.digest
  })
}

const describe = (cluster: Cluster): string =>
  [...cluster.nodes.values()]
    .map(
      ({ id, raft, table }) =>
        `${id}: ${raft.role} term ${raft.term} commit ${raft.commitIndex} last ${raft.lastIndex} table ${table.index} ${JSON.stringify(raft.membership)} ${JSON.stringify(raft.progress)}`,
    )
    .join('\n')
