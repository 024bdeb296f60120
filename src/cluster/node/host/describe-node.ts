import type { NodeId } from '../../../foundation/ids.ts'
import { DURE_VERSION } from '../../../foundation/version.ts'
import type { StoredFormat } from '../../../ports/key-value/store-format.ts'
import type { MemberHealth } from '../../../protocols/placement/member-health.ts'
import { endpoint } from '../../../runtime/network.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { Log } from '../../storage/log/log.ts'
import type { GroupStatus, PartitionsStatus } from '../../wire/node-status.ts'
import { PROTOCOL_VERSION_MAX } from '../../wire/protocol-version.ts'
import type { Group } from '../group/group.ts'
import type { AddressBook } from '../membership/address-book.ts'
import type { NodeOptions } from '../options/node-options.ts'

interface Described {
  readonly options: NodeOptions
  /** The Raft group whose state (leader, term and log indexes) the status reports. */
  readonly group: Group
  readonly groups: number
  readonly runtime: Runtime
  readonly log: Log
  readonly addresses: AddressBook
  readonly slow: readonly NodeId[]
  readonly isDiskHung: boolean
  readonly partitions: PartitionsStatus | undefined
  readonly memberHealth: MemberHealth
  readonly storeFormat: StoredFormat
}

export function describeNode({
  options,
  group,
  groups,
  runtime,
  log,
  addresses,
  slow,
  isDiskHung,
  partitions,
  memberHealth,
  storeFormat,
}: Described): GroupStatus {
  const { raft, appliedIndex, table, stateMachine, comparison } = group
  const { voters, votersOutgoing, learners } = raft.membership
  const { nodeId } = options
  const matches = new Map(raft.progress.map(({ id, matchIndex }) => [id, matchIndex]))
  const nodes = [...new Set([...voters, ...votersOutgoing, ...learners])]
  const matchOf = (node: NodeId) =>
    node === nodeId && raft.role === 'leader' ? raft.durableIndex : (matches.get(node) ?? null)
  return {
    node_id: nodeId,
    cluster_id: options.clusterId,
    ...(options.zone && { zone: options.zone }),
    state: raft.role === 'pre-candidate' ? 'follower' : raft.role,
    term: raft.term,
    cluster_size: nodes.length,
    leader_id: raft.leader ?? null,
    commit_index: raft.commitIndex,
    applied_index: appliedIndex,
    durable_index: table.durablePosition.index,
    last_index: raft.lastIndex,
    log_bytes: log.sizeBytes,
    groups,
    sessions: stateMachine.sessionCount,
    leases: stateMachine.leaseCount,
    unreachable: nodes.filter((node) => node !== nodeId && !runtime.network.isReachable(endpoint(node))),
    members: nodes.map((node) => ({
      node_id: node,
      role: learners.includes(node) ? 'learner' : 'voter',
      peer_address: addresses.addressOf(node),
      http_address: addresses.httpAddressOf(node),
      match_index: matchOf(node),
      zone: memberHealth.zones[node] ?? null,
      down: memberHealth.down.includes(node),
      dead: memberHealth.dead.includes(node),
    })),
    version: DURE_VERSION,
    ...(slow.length > 0 && { slow }),
    ...(isDiskHung && { disk_hung: true }),
    compared_index: comparison.comparedIndex,
    copies_differ: comparison.isUndecided,
    protocol_version: stateMachine.protocolVersion,
    protocol_version_max: options.protocolVersion ?? PROTOCOL_VERSION_MAX,
    store_format: storeFormat.format,
    store_migrating: storeFormat.isMigrating,
    ...(partitions && { partitions }),
    maintenance: memberHealth.isPaused,
  }
}
