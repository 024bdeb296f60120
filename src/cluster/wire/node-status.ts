/**
 * What `GET /status` and `dure status` show of one node: the system group's view. The field names are part of the API.
 */
export interface NodeStatus {
  readonly node_id: number
  readonly cluster_id: string
  /** This node's `--zone`; absent if it has none. */
  readonly zone?: string
  /** The node's Raft role. A node in the pre-vote phase is reported as a follower. */
  readonly state: 'leader' | 'candidate' | 'follower'
  readonly term: number
  readonly cluster_size: number
  readonly leader_id: number | null
  readonly commit_index: number
  readonly applied_index: number
  /** The last log index that is applied and durable in the table. The log is never truncated beyond it. */
  readonly durable_index: number
  readonly last_index: number
  readonly log_bytes: number
  readonly groups: number
  readonly sessions: number
  readonly leases: number
  /** Members that this node has no connection to. */
  readonly unreachable: readonly number[]
  /** Members that decline to lead because they are much slower than their peers; absent if there are none. */
  readonly slow?: readonly number[]
  /** Present while a write to this node's log has been pending for five seconds. */
  readonly disk_hung?: true
  /** Present until the cluster has admitted this node's new data directory: what the node waits for. */
  readonly not_admitted?: string
  readonly members: readonly MemberStatus[]
  readonly version: string
  /** The last log index at which this node's rows were verified to match the others'; 0 if none yet. */
  readonly compared_index: number
  /** True if the members' replicas have diverged and no majority agrees on which rows are right. */
  readonly copies_differ: boolean
  /** The protocol version in use. It is raised once every member supports a higher one. */
  readonly protocol_version: number
  /** The highest protocol version that this node supports. */
  readonly protocol_version_max: number
  /** The format of the store; see `storeFormatIn`. A node of protocol version 13 omits it. */
  readonly store_format?: number
  /** Whether the migration to that format is unfinished. */
  readonly store_migrating?: boolean
  /** Absent if no keyspace is split. */
  readonly partitions?: PartitionsStatus
  /** The keyspaces that were created with settings; absent if there are none. */
  readonly keyspaces?: readonly KeyspaceStatus[]
  /** The Raft group that holds all other keyspaces, and jobs, topics and sagas. */
  readonly system_group: KeyspaceStatus
  /** Whether the maintenance switch suspends self-healing. */
  readonly maintenance: boolean
  /** The outages that this node foresees; absent if there are none. They change no other field. */
  readonly warnings?: readonly NodeWarning[]
  /** The replicas of this node and of other nodes that are catching up. */
  readonly catching_up: readonly LaggingReplica[]
}

export type NodeHealth = Pick<NodeStatus, 'system_group' | 'keyspaces' | 'catching_up'>

/** A node's view of a partition. Clients poll it for the leader, and do not need the health each time. */
export type GroupStatus = Omit<NodeStatus, keyof NodeHealth>

/** One node's replica of a keyspace, while it is catching up. */
export interface LaggingReplica {
  readonly node: number
  /** `+system` for the main log. */
  readonly keyspace: string
  /** How much the replica lacks. Null while that is not known. */
  readonly behind: number | null
  /** Log entries, or for a leaderless keyspace an estimate of the keys. */
  readonly unit: 'entries' | 'keys'
  /** For a split keyspace, the partitions that are behind. */
  readonly partitions?: readonly number[]
  /** The bytes received so far, while a snapshot arrives. `behind` does not shrink until it is complete. */
  readonly snapshot_bytes?: number
  /** The time since the replica last made progress. */
  readonly stalled_seconds: number
}

export interface NodeWarning {
  /** A key of `warningKinds`, unless a newer release sent it. */
  readonly kind: string
  /** The node that is affected. Null if the warning is about the whole cluster. */
  readonly node: number | null
  /** The certificate's file, or the link as `keyspace/cluster`. Otherwise empty. */
  readonly subject: string
  /** The measurement that crossed the threshold: seconds, bytes or a count, depending on the kind. */
  readonly value: number
  /** What is wrong and what to do. */
  readonly message: string
}

/** The health of a keyspace, which is that of its worst key. */
export interface KeyspaceStatus {
  readonly name: string
  readonly kind: 'system' | 'split' | 'primary' | 'quorum' | 'counter' | 'set'
  /** `unavailable` means that some key cannot be read or written with the keyspace's own consistency. */
  readonly state: 'healthy' | 'under-replicated' | 'unavailable'
  /** The number of complete replicas on live nodes. A replica that is catching up does not count. */
  readonly replicas: number
  readonly configured_replicas: number
  /** Null unless missing replicas are being rebuilt. */
  readonly rebuild: RebuildProgress | null
  /** Whether every key would stay available without any one zone. Null if no node has a zone. */
  readonly survives_zone_loss: boolean | null
  /** What is wrong and what to do; null if the keyspace is healthy. */
  readonly warning: string | null
  /** What works for a client of this node. */
  readonly serves: ServedCalls
  /** Absent if there is none. */
  readonly background?: BackgroundWork
}

/** Each field is present only while there is such work. */
export interface BackgroundWork {
  /** The progress of moving replicas in the whole cluster, unless `rebuild` reports it. */
  readonly rebalance?: RebuildProgress
  /** The leaderless keys that this node holds for other nodes. */
  readonly hints?: number
  /** The progress of sending them to their owners. */
  readonly handoff_percent?: number
  /** The progress of this node's anti-entropy, once it has found differences. */
  readonly repair_percent?: number
}

/** The keys of a keyspace for which a call succeeds. */
export type KeyShare = 'all' | 'some' | 'none'

export interface ServedCalls {
  readonly writes: KeyShare
  /** Reads with the keyspace's own consistency. */
  readonly reads: KeyShare
  readonly eventual_reads: KeyShare
}

export interface RebuildProgress {
  readonly done: number
  readonly total: number
  readonly unit: 'partitions' | 'replicas' | 'steps'
}

/** The partitions of split keyspaces as one node sees them. The lists contain partition IDs. */
export interface PartitionsStatus {
  /** The number of partitions in the whole cluster. */
  readonly total: number
  /** The partitions with a replica on this node. */
  readonly kept: readonly number[]
  readonly led: readonly number[]
  /** The partitions in `kept` for which this node knows no leader. */
  readonly without_leader: readonly number[]
}

export interface MemberStatus {
  readonly node_id: number
  readonly role: 'voter' | 'learner'
  readonly peer_address: string
  /** The member's HTTP address; empty if unknown. */
  readonly http_address: string
  /** The last log index known to be replicated to this member. Only the leader knows it; it is null on other nodes. */
  readonly match_index: number | null
  /** Null if the member has no zone. */
  readonly zone: string | null
  /** Whether the leader has not heard from the member for a few seconds. */
  readonly down: boolean
  /** Whether the member was down for `--dead-after`, so that other nodes take over its replicas. */
  readonly dead: boolean
}

/** The system group, followed by the keyspaces that were created with settings. */
export const keyspacesOf = ({
  system_group,
  keyspaces = [],
}: Pick<NodeStatus, 'system_group' | 'keyspaces'>): readonly KeyspaceStatus[] => [system_group, ...keyspaces]

/**
 * Chooses the status that describes the cluster as a whole: the leader's, or else that of the best-informed node. A
 * node on the minority side of a network partition reports only what it can serve itself.
 */
export function authoritativeStatus(statuses: readonly NodeStatus[]): NodeStatus | undefined {
  return statuses.toSorted(
    (a, b) =>
      Number(b.leader_id !== null) - Number(a.leader_id !== null) ||
      b.term - a.term ||
      Number(b.state === 'leader') - Number(a.state === 'leader') ||
      b.applied_index - a.applied_index,
  )[0]
}

/** Identifies a warning for as long as it lasts. */
export const warningId = ({ kind, node, subject }: Pick<NodeWarning, 'kind' | 'node' | 'subject'>): string =>
  `${kind} ${node} ${subject}`

/** The warnings of all nodes, each once. */
export const warningsOf = (statuses: readonly Pick<NodeStatus, 'warnings'>[]): NodeWarning[] => [
  ...new Map(
    statuses.flatMap(({ warnings = [] }) => warnings).map((each) => [warningId(each), each]),
  ).values(),
]

/** Whether some of the nodes that respond cannot reach each other. Only a client can see that, because it asks both sides. */
export function isPartitioned(statuses: readonly NodeStatus[]): boolean {
  const unreachable = new Set(statuses.flatMap((status) => status.unreachable))
  return statuses.some(({ node_id }) => unreachable.has(node_id))
}

/** Whether no status describes the whole cluster: the network is partitioned, and no side has a leader. */
export const isOneSided = (statuses: readonly NodeStatus[]): boolean =>
  statuses.every(({ leader_id }) => leader_id === null) && isPartitioned(statuses)
