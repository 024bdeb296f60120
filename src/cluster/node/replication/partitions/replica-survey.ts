import { type GroupId, groupId, type NodeId } from '../../../../foundation/ids.ts'
import type { MemberReplicas, SurveyedReplica } from '../../../../ports/cluster/replica-survey.ts'
import { groupsOfMap } from '../../../../protocols/partitions/deleted-partitions.ts'
import type { PartitionMap } from '../../../../protocols/partitions/partition-map.ts'
import { membersOf } from '../../../../protocols/raft/confchange/changer.ts'
import { isVoter } from '../../../../protocols/raft/quorum/joint.ts'
import { errorResponse } from '../../../client/error-response.ts'
import type { ErrorResponse } from '../../../wire/envelope/envelope.ts'
import { encodeReservedOperation, type SurveyOperation } from '../../../wire/envelope/reserved-operation.ts'
import type { Group } from '../../group/group.ts'
import type { OpenRequests, Reply } from '../../routing/open-requests.ts'
import type { Router } from '../../routing/router.ts'

const RESPONSE_MS_MAX = 2_000
/** A member that is recorded as down is asked too, because it may just have returned. */
const DOWN_RESPONSE_MS_MAX = 500

interface SurveyDependencies {
  readonly self: NodeId
  readonly system: Group
  readonly router: Router
  readonly open: OpenRequests
  /** This node's replica of a partition, running or fenced. */
  readonly replicaOf: (id: GroupId) => Group | undefined
  readonly isBeginning: (id: GroupId) => boolean
}

/**
 * Serves a survey. The first node collects the `MemberReplicas` of all. It leaves a member out only if the cluster has
 * recorded it as down.
 */
export function surveyReplicas(
  dependencies: SurveyDependencies,
  operation: SurveyOperation,
  hops: number,
  reply: Reply,
): void {
  const { self, system, router, open } = dependencies
  const { keyspaces } = system.stateMachine
  const { keyspace, version } = operation
  if (system.appliedIndex < version) return reply(later(`node ${self} is catching up`))
  const map = keyspaces.maps.get(keyspace)
  if (map === undefined) return reply(errorResponse('invalid', adviceFor(system, keyspace)))
  const reports = [localReplicas(dependencies, map)]
  const waiting = new Set(hops > 0 ? [] : membersOf(system.raft.membership).filter((node) => node !== self))
  const replyIfComplete = (): void => {
    if (waiting.size === 0) reply({ status: 'json', json: JSON.stringify(reports) })
  }
  replyIfComplete()
  const request = encodeReservedOperation(operation)
  for (const node of [...waiting]) {
    const isDown = keyspaces.memberHealth.down.includes(node)
    const timeoutMs = isDown ? DOWN_RESPONSE_MS_MAX : RESPONSE_MS_MAX
    const onResponse: Reply = (response) => {
      const isSilent = response.status === 'error' && ['timeout', 'unavailable'].includes(response.code)
      if (response.status === 'json') reports.push(...(JSON.parse(response.json) as MemberReplicas[]))
      else if (!isDown || !isSilent)
        return reply(later(`node ${node} has not reported its replicas, and may be up`))
      waiting.delete(node)
      replyIfComplete()
    }
    router.forward(node, groupId(0), request, timeoutMs, open.add(onResponse, timeoutMs))
  }
}

/** The code `not-leader` makes the client try another node, in case this one is cut off. */
const later = (problem: string): ErrorResponse =>
  errorResponse('not-leader', `${problem}: try again in a moment`, { retryable: true, retryAfterMs: 100 })

function localReplicas(
  { self, replicaOf, isBeginning }: SurveyDependencies,
  map: PartitionMap,
): MemberReplicas {
  const ids = groupsOfMap(map).map(groupId)
  const replicas = ids.flatMap((group): SurveyedReplica[] => {
    const raft = replicaOf(group)?.raft
    // A replica without voters has no rows: it awaits a snapshot, or was erased after a move.
    if (raft === undefined || raft.membership.voters.length === 0) return []
    const { lastIndex, appliedIndex, membership, leader } = raft
    const { voters, votersOutgoing } = membership
    // Only a voter forgets a leader that has gone silent.
    const hasLeader = leader !== undefined && isVoter(membership, self)
    return [
      {
        group,
        lastTerm: raft.termAt(lastIndex)!,
        lastIndex,
        appliedIndex,
        voters,
        votersOutgoing,
        hasLeader,
      },
    ]
  })
  return {
    node: self,
    replicas,
    starting: ids.filter((id) => isBeginning(id) && replicaOf(id) === undefined),
  }
}

/** What to do instead, for a keyspace that has no partitions. */
function adviceFor({ stateMachine: { keyspaces } }: Group, name: string): string {
  const placement = keyspaces.primaries.placementOf(name)
  if (keyspaces.all.has(name))
    return `${name} is a leaderless keyspace, which needs no recovery: start or remove the nodes that are down, or wait until their replicas are rebuilt`
  if (placement === undefined)
    return `there is no split keyspace ${name}: dure keyspace list shows the keyspaces`
  const down = keyspaces.memberHealth.down.filter((node) => placement.inStep.includes(node))
  if (down.length === 0)
    return `${name} is a primary keyspace whose in-sync replicas are all up: it needs no recovery`
  const commands = down.map((node) => `dure member remove ${node} --force`).join(', then ')
  const result =
    down.length === placement.inStep.length
      ? 'No in-sync replica survives, so it then restarts empty'
      : 'It then continues from its best replica, without the writes that only those nodes had'
  return `${name} is a primary keyspace, whose replicas are fenced by removing their nodes: if it has no primary and they cannot be started, run ${commands}. ${result}`
}
