import type { GroupId, NodeId } from '../../../../foundation/ids.ts'
import { endpoint } from '../../../../runtime/network.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'
import type { Response } from '../../../wire/envelope/envelope.ts'
import type { GroupStatus } from '../../../wire/node-status.ts'
import type { HostedGroups } from '../../group/hosting/hosted-groups.ts'
import type { OpenRequests } from '../../routing/open-requests.ts'
import type { Router } from '../../routing/router.ts'

const RESPONSE_MS_MAX = 1_000

export interface VotersDependencies {
  readonly runtime: Runtime
  readonly self: NodeId
  readonly groups: HostedGroups
  readonly router: Router
  readonly open: OpenRequests
  /** The nodes of a partition, its probable leader first. */
  readonly nodesOf: (id: GroupId) => readonly NodeId[]
}

export interface VoterAtLeader {
  readonly node: number
  /** Whether this voter has started replicating: its log matches at least one entry of the leader's log. */
  readonly hasBegun: boolean
}

/** Asks a partition's leader for the partition's voters. The result is undefined if no leader responds. */
export function requestVoters(
  dependencies: VotersDependencies,
  id: GroupId,
  reply: (voters: readonly VoterAtLeader[] | undefined, leader?: number) => void,
): void {
  const { runtime, self, groups, nodesOf } = dependencies
  const raft = groups.get(id)?.raft
  if (raft?.role === 'leader') {
    const { voters, votersOutgoing } = raft.membership
    const hasBegun = (node: NodeId): boolean =>
      node === raft.id || raft.progress.some((found) => found.id === node && found.matchIndex > 0)
    return reply(
      [...voters, ...votersOutgoing].map((node) => ({ node, hasBegun: hasBegun(node) })),
      raft.id,
    )
  }
  // If the partition has moved, the node expected to lead it may no longer host it. So each node is queried once, and
  // if a response names the leader, that node is queried next.
  const asked = new Set([self])
  const ask = (named: NodeId | undefined): void => {
    const node = [named ?? self, ...nodesOf(id)].find(
      (found) => !asked.has(found) && runtime.network.isReachable(endpoint(found)),
    )
    if (node === undefined) return reply(undefined)
    asked.add(node)
    requestStatus(dependencies, node, id, (status) => {
      if (status?.leader_id === node) reply(votersIn(status), node)
      else ask((status?.leader_id ?? undefined) as NodeId | undefined)
    })
  }
  ask(undefined)
}

/** Asks another node for the status of its replica of a partition. The result is undefined if it does not respond. */
export function requestStatus(
  { router, open }: VotersDependencies,
  node: NodeId,
  id: GroupId,
  reply: (status: GroupStatus | undefined) => void,
): void {
  const onResponse = (response: Response): void =>
    reply(response.status === 'json' ? (JSON.parse(response.json) as GroupStatus) : undefined)
  router.forward(node, id, { kind: 'status' }, RESPONSE_MS_MAX, open.add(onResponse, RESPONSE_MS_MAX))
}

function votersIn({ members }: GroupStatus): readonly VoterAtLeader[] {
  return members
    .filter(({ role }) => role === 'voter')
    .map(({ node_id, match_index }) => ({ node: node_id, hasBegun: (match_index ?? 0) > 0 }))
}
