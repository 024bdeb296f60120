import type { LogIndex, NodeId } from '../../../foundation/ids.ts'
import type { Raft } from '../../../protocols/raft/raft.ts'
import { endpoint } from '../../../runtime/network.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { Group } from '../group/group.ts'

/** A graceful stop waits this long for another leader. */
const HANDOVER_MS_MAX = 1_000

/** Offers leadership of every group that a node leads to its most caught-up follower. */
export function offerLeadership(runtime: Runtime, self: NodeId, groups: readonly Group[]): void {
  for (const group of groups) {
    if (group.raft.role !== 'leader') continue
    const { voters } = group.raft.membership
    const others = voters.filter((node) => node !== self && runtime.network.isReachable(endpoint(node)))
    const matches = matchIndexes(group.raft)
    const best = others.sort((a, b) => (matches.get(b) ?? 0) - (matches.get(a) ?? 0))[0]
    if (best !== undefined) group.transferLeadership(best)
  }
}

/** Calls back once other nodes lead all groups, or after the timeout. */
export function whenHandedOver(runtime: Runtime, groups: readonly Group[], done: () => void): void {
  const giveUpMs = runtime.clock.monotonicMs() + HANDOVER_MS_MAX
  const check = (): void => {
    const leadsAlone = groups.every(
      ({ raft }) => raft.role !== 'leader' || raft.membership.voters.length === 1,
    )
    if (leadsAlone || runtime.clock.monotonicMs() >= giveUpMs) return done()
    runtime.timer(10, check)
  }
  check()
}

/**
 * Each member's match index (the last log entry known to be replicated to it). Empty unless this node is the leader.
 */
function matchIndexes(raft: Raft): ReadonlyMap<NodeId, LogIndex> {
  return new Map(raft.progress.map(({ id, matchIndex }) => [id, matchIndex]))
}
