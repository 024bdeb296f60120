/** What `GET /status` and `dure status` show of one node: the system group's view, with these very names. */
export interface NodeStatus {
  readonly node_id: number
  readonly cluster_id: string
  /** A pre-candidate counts as a follower. */
  readonly state: 'leader' | 'candidate' | 'follower'
  readonly term: number
  readonly cluster_size: number
  readonly leader_id: number | null
  readonly commit_index: number
  readonly applied_index: number
  /** Applied and durable in the table: the log is cut no further. */
  readonly durable_index: number
  readonly last_index: number
  readonly log_bytes: number
  readonly groups: number
  readonly sessions: number
  readonly leases: number
  /** Members that this node has no connection to. */
  readonly unreachable: readonly number[]
  readonly members: readonly MemberStatus[]
  readonly version: string
  /** The last place of the log at which the rows of this node were found to be those of the others; 0 for none yet. */
  readonly compared_index: number
  /** Members hold different rows, and no majority says which are right. */
  readonly copies_differ: boolean
  /** What the cluster uses: raised once every member knows more. */
  readonly protocol_version: number
  /** What this node knows. */
  readonly protocol_version_max: number
  /** Left out when no keyspace is split. */
  readonly partitions?: PartitionsStatus
  /** Leaderless and primary keyspaces; left out when there are none. */
  readonly keyspaces?: readonly KeyspaceStatus[]
}

export interface KeyspaceStatus {
  readonly name: string
  /** Nodes that really store each key. Fewer than the keyspace's `copies` if the cluster is too small. */
  readonly replicas: number
  /** Says which guarantee holds instead of the configured one; null if the keyspace has all its replicas. */
  readonly warning: string | null
}

/** Partitions by their numbers. */
export interface PartitionsStatus {
  /** Of the whole cluster. */
  readonly total: number
  /** A copy of them is on this node. */
  readonly kept: readonly number[]
  readonly led: readonly number[]
  /** Those of `kept` of which this node knows no leader. */
  readonly without_leader: readonly number[]
}

export interface MemberStatus {
  readonly node_id: number
  readonly role: 'voter' | 'learner'
  readonly peer_address: string
  /** Empty when nobody has told. */
  readonly http_address: string
  /** As the leader knows it; null on other nodes. */
  readonly match_index: number | null
}
