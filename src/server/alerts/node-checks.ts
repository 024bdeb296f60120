import type { EmbeddedNode } from '../../cluster/node/host/node.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { endpoint, type Network } from '../../runtime/network.ts'
import { backupCheck, diskCheck, electionCheck, learnerCheck, linkCheck } from './checks.ts'
import type { Check } from './warning-monitor.ts'

interface Checked {
  readonly node: EmbeddedNode
  readonly store: KeyValueStore
  readonly network: Pick<Network, 'isReachable'>
  readonly backupAgeMsMax: number
}

/** The checks of a node's engine. Only the leader reads rows for them, because those of a follower may be stale. */
export function nodeChecks({ node, store, network, backupAgeMsMax }: Checked): Record<string, Check> {
  const { raft } = node.groups[0]!
  const onLeader =
    (check: Check): Check =>
    (nowMs) =>
      raft.role === 'leader' ? check(nowMs) : {}
  return {
    disk: diskCheck(node.nodeId, () => node.diskGuard.space),
    elections: electionCheck(raft),
    learners: learnerCheck(() =>
      raft.progress.filter(
        ({ id, isLearner, matchIndex }) =>
          isLearner && matchIndex < raft.commitIndex && network.isReachable(endpoint(id)),
      ),
    ),
    links: onLeader(linkCheck(store)),
    backup: onLeader(backupCheck(store, backupAgeMsMax)),
  }
}
