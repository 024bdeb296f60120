import type { GroupId, NodeId } from '../../../../foundation/ids.ts'
import { votersOf } from '../../../../protocols/partitions/partition-map.ts'
import { SYSTEM_KEYSPACE } from '../../../wire/catching-up.ts'
import type { Group } from '../../group/group.ts'
import type { HostedGroups } from '../../group/hosting/hosted-groups.ts'
import type { Primaries } from '../../replication/primary/primaries.ts'

export interface ReplicaLocations {
  readonly self: NodeId
  readonly system: Group
  readonly groups: HostedGroups
  readonly primaries: Primaries
}

/** A Raft group of which this node has a replica, or should have one. */
export interface ExpectedReplica {
  readonly id: GroupId
  readonly keyspace: string
  readonly isPartition: boolean
  /** The nodes on which the group depends. A replica that is being built for a move or a rebuild is not among them. */
  readonly holders: readonly number[]
}

/** The system group comes first. A partition is listed even if this node has not started it yet. */
export function expectedReplicas({ self, system, groups, primaries }: ReplicaLocations): ExpectedReplica[] {
  const { raft, stateMachine } = system
  const { maps, removals } = stateMachine.keyspaces
  const members = [self, ...raft.membership.voters, ...raft.membership.learners]
  const found: ExpectedReplica[] = []
  for (const [keyspace, { partitions }] of maps) {
    for (const partition of partitions) {
      const holders = votersOf(partition)
      if (holders.includes(self) || groups.get(partition.id)?.raft.role === 'leader')
        found.push({ id: partition.id, keyspace, isPartition: true, holders })
    }
  }
  for (const [keyspace, { group, holders }] of primaries.replicas)
    found.push({ id: group.id, keyspace, isPartition: false, holders })
  return [
    { id: system.id, keyspace: SYSTEM_KEYSPACE, isPartition: false, holders: members },
    ...found.filter(({ keyspace }) => !removals.has(keyspace)),
  ]
}
