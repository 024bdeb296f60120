import type { NodeId } from '../../../foundation/ids.ts'
import { groupId } from '../../../foundation/ids.ts'
import { membersOf } from '../../../protocols/raft/confchange/changer.ts'
import type { LogName, ProbeReport, RoutingTable } from '../../wire/routing.ts'
import type { Group } from '../group/group.ts'
import type { HostedGroups } from '../group/hosting/hosted-groups.ts'
import type { NodeOptions } from '../options/node-options.ts'
import type { Partitions } from '../replication/partitions/partitions.ts'
import type { Primaries } from '../replication/primary/primaries.ts'
import type { Leaderless } from '../replication/quorum/leaderless.ts'

export interface RoutingDependencies {
  readonly options: Pick<NodeOptions, 'nodeId' | 'clusterId'>
  readonly addressOf: (node: NodeId) => string
  /** The system group (Raft group 0), which holds the keyspace settings. */
  readonly system: Group
  readonly groups: HostedGroups
  readonly partitions: Partitions
  readonly primaries: Primaries
  readonly leaderless: Leaderless
}

export function routingTable({ options, addressOf, system, leaderless }: RoutingDependencies): RoutingTable {
  const { keyspaces } = system.stateMachine
  return {
    clusterId: options.clusterId,
    members: membersOf(system.raft.membership).map((node) => [node, addressOf(node)]),
    ring: keyspaces.all.size === 0 ? '' : leaderless.ringName,
    leaderless: [...keyspaces.all].map(([name, { copies }]) => [name, copies]),
    primaries: [...keyspaces.primaries.settings.keys()],
  }
}

export function probeReport({
  options,
  system,
  groups,
  partitions,
  primaries,
  leaderless,
}: RoutingDependencies): ProbeReport {
  const applied: [LogName, number][] = []
  const report = { clusterId: options.clusterId, node: options.nodeId, applied }
  // The responses to a coordinator would wait behind the rows that it is receiving, and a write cannot be hedged.
  if (system.stateMachine.keyspaces.all.size > 0 && leaderless.isFilling(options.nodeId)) return report
  const add = (log: LogName, group: Group | undefined): void => {
    if (group?.raft.leader !== undefined) applied.push([log, group.appliedIndex])
  }
  for (const { id } of groups.all) add(id, partitions.localReplica(id))
  const catalog = system.stateMachine.keyspaces.primaries
  for (const name of catalog.settings.keys()) {
    const placement = catalog.placementOf(name)
    if (placement?.inStep.includes(options.nodeId))
      add(name, primaries.replica(groupId(placement.group))?.group)
  }
  return report
}
