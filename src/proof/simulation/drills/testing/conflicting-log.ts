import { utf8 } from '../../../../foundation/bytes.ts'
import { calmFaults, type Drill } from './drill.ts'
import { putRequest } from './put-request.ts'

const CUT_MS_MAX = 6_000
const CATCH_UP_MS_MAX = 10_000
const FURTHER_ENTRIES = 20

/**
 * The number of writes sent to the partitioned leader, which appends them to its log but cannot commit them. The number
 * is large enough that this log extends past the snapshot that the new leader later sends.
 */
const LEFT_OVER_WRITES = 60

/**
 * Tests installing a snapshot over a conflicting log. A partitioned leader keeps accepting writes. By the time it
 * reconnects, its successors have compacted their logs, so it receives a snapshot that ends in the middle of its own
 * uncommitted entries. The standard scenario reaches this only once in hundreds of seeds.
 */
export const conflictingLog: Drill = {
  name: 'a snapshot over a conflicting log',
  fault: 'partition',
  faults: calmFaults,
  storage: { flushBytesMax: 1, flushIntervalMs: 20, logKeepBytes: 0 },
  run({ world, cluster, isCalm, leader, require }) {
    world.run({ untilMs: world.nowMs + 1_000 })
    const old = leader()
    const { raft } = old.node!.groups[0]!
    const shared = raft.lastIndex
    world.note(`${old.process.name} is cut off from its peers`)
    if (!isCalm) {
      for (const { process } of cluster.nodes)
        if (process !== old.process) world.network.cut(old.process, process)
    }
    for (let i = 0; i < LEFT_OVER_WRITES; i++)
      old.node!.request(putRequest('left over', utf8(`left over ${i}`)), 1_000, () => {})
    // Whether the partition can be healed: the new leader's snapshot must end after the last entry that both leaders
    // share, but before the end of the old leader's log.
    const isReady = (): boolean => {
      const successor = leaderOf(cluster.nodes, raft.term)
      if (successor === undefined) return false
      const { base } = successor.raft
      return base.index > shared && base.index < raft.lastIndex
    }
    world.runUntil(isReady, { withinMs: CUT_MS_MAX })
    world.note('mended')
    world.network.heal()
    const goal = raft.lastIndex + FURTHER_ENTRIES
    const isCaughtUp = world.runUntil(() => raft.commitIndex >= goal, { withinMs: CATCH_UP_MS_MAX })
    require(isCaughtUp, `${old.process.name} does not catch up`)
  },
}

function leaderOf(nodes: Parameters<Drill['run']>[0]['cluster']['nodes'], afterTerm: number) {
  for (const { node } of nodes) {
    const group = node?.groups[0]
    if (group !== undefined && group.raft.role === 'leader' && group.raft.term > afterTerm) return group
  }
  return undefined
}
