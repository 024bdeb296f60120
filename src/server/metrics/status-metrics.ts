import { storeFormatIn } from '../../cluster/client/store-format-in.ts'
import { ownLag } from '../../cluster/wire/catching-up.ts'
import {
  type KeyspaceStatus,
  keyspacesOf,
  type NodeStatus,
  type PartitionsStatus,
} from '../../cluster/wire/node-status.ts'
import { gauge, type Metric } from '../../metrics/metric.ts'
import { isCurrentFormat } from '../../ports/key-value/store-format.ts'

function healthMetrics(found: KeyspaceStatus): Metric[] {
  const { name: keyspace, state, replicas, configured_replicas, rebuild, survives_zone_loss } = found
  const isLeaderless = ['quorum', 'counter', 'set'].includes(found.kind)
  const values = [
    ['dure_keyspace_available', '1 if every key can be read and written.', state !== 'unavailable'],
    [
      'dure_keyspace_live_replicas',
      'Live replicas that have caught up, for the key that has the fewest.',
      replicas,
    ],
    ['dure_keyspace_configured_replicas', 'Replicas that each key should have.', configured_replicas],
    [
      'dure_keyspace_rebuild_ratio',
      'Progress of a running rebuild.',
      rebuild && rebuild.done / rebuild.total,
    ],
    ['dure_keyspace_survives_zone_loss', '1 if it stays available without any one zone.', survives_zone_loss],
    [
      'dure_keyspace_hints',
      'Keys of a leaderless keyspace that this node holds for other nodes.',
      isLeaderless ? (found.background?.hints ?? 0) : null,
    ],
  ] as const
  return values.flatMap(([name, help, value]) =>
    value === null ? [] : gauge(name, help, Number(value), { keyspace }),
  )
}

function partitionMetrics(partitions: PartitionsStatus | undefined): (readonly [string, string, number])[] {
  if (partitions === undefined) return []
  const { total, kept, led, without_leader: withoutLeader } = partitions
  return [
    ['dure_partitions', 'Partitions of all keyspaces that are split.', total],
    ['dure_partitions_kept', 'Partitions with a replica on this node.', kept.length],
    ['dure_partitions_led', 'Partitions that this node leads.', led.length],
    [
      'dure_partitions_without_leader',
      'Partitions on this node with no known leader. Their keys can be neither read nor written.',
      withoutLeader.length,
    ],
  ]
}

function catchUpMetrics(status: NodeStatus): Metric[] {
  const help = '1 while a replica of this node is catching up, so that it is not ready.'
  return [
    gauge('dure_catching_up', help, ownLag(status).length > 0 ? 1 : 0),
    ...status.catching_up.map(({ node, keyspace, behind, unit }) =>
      gauge(
        'dure_replica_behind',
        'The entries or keys that a replica lacks, on any node. Present while it is catching up; 0 if not known yet.',
        behind ?? 0,
        { node, keyspace, unit },
      ),
    ),
  ]
}

/** Converts a node's status to metrics. */
export function statusMetrics(status: NodeStatus): Metric[] {
  return [
    gauge('dure_node_info', 'Always 1. The labels identify the node.', 1, {
      node: status.node_id,
      cluster: status.cluster_id,
      version: status.version,
    }),
    ...(['leader', 'candidate', 'follower'] as const).map((state) =>
      gauge('dure_raft_state', '1 for the state that the node is in.', status.state === state ? 1 : 0, {
        state,
      }),
    ),
    gauge('dure_raft_term', 'The current term.', status.term),
    gauge('dure_raft_leader_known', '1 when the node knows a leader.', status.leader_id === null ? 0 : 1),
    gauge('dure_raft_commit_index', 'The last entry known to be committed.', status.commit_index),
    gauge('dure_raft_applied_index', 'The last applied entry.', status.applied_index),
    gauge('dure_raft_durable_index', 'The last entry that is durable in the table.', status.durable_index),
    gauge('dure_raft_last_index', 'The last entry of the log.', status.last_index),
    gauge('dure_log_bytes', 'Bytes of all log segments.', status.log_bytes),
    gauge('dure_groups', 'Raft groups on this node.', status.groups),
    ...partitionMetrics(status.partitions).map(([name, help, value]) => gauge(name, help, value)),
    gauge('dure_sessions', 'Open client sessions.', status.sessions),
    gauge('dure_leases', 'Active leases.', status.leases),
    gauge(
      'dure_compared_index',
      'The last log index at which the data of this node was verified to match the other replicas.',
      status.compared_index,
    ),
    gauge(
      'dure_copies_differ',
      '1 if the replicas have diverged and no majority agrees on the data.',
      status.copies_differ ? 1 : 0,
    ),
    gauge('dure_protocol_version', 'The protocol version that the cluster uses.', status.protocol_version),
    gauge(
      'dure_protocol_version_max',
      'The newest protocol version that this node supports.',
      status.protocol_version_max,
    ),
    gauge('dure_members', 'Members of the cluster.', status.cluster_size),
    gauge(
      'dure_unreachable_members',
      'Members without a connection from this node.',
      status.unreachable.length,
    ),
    gauge('dure_dead_members', 'Members declared dead.', status.members.filter(({ dead }) => dead).length),
    gauge('dure_maintenance', '1 while self-healing is suspended.', status.maintenance ? 1 : 0),
    gauge(
      'dure_store_needs_migration',
      "1 until dure migrate has brought the store to this node's format.",
      isCurrentFormat(storeFormatIn(status)) ? 0 : 1,
    ),
    ...keyspacesOf(status).flatMap(healthMetrics),
    ...catchUpMetrics(status),
    ...status.members
      .filter(({ match_index }) => match_index !== null)
      .map(({ node_id, match_index }) =>
        gauge(
          'dure_raft_match_index',
          'The last entry a member is known to hold (leader only).',
          match_index!,
          { node: node_id },
        ),
      ),
  ]
}
