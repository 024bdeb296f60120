/**
 * Tells a client which nodes hold which keyspaces. It is the field `routing` of the response to a `status` request.
 * It is only a hint, because every node can serve or forward every request.
 */
export interface RoutingTable {
  readonly clusterId: string
  readonly members: readonly (readonly [node: number, address: string])[]
  /** The name of the hash ring of the leaderless keyspaces; empty if there is none. */
  readonly ring: string
  readonly leaderless: readonly (readonly [keyspace: string, copies: number])[]
  readonly primaries: readonly string[]
}

/** Identifies a replicated log: the ID of a Raft group, or the name of a primary-replica keyspace. */
export type LogName = number | string

/** A node's response to a client's probe. */
export interface ProbeReport {
  readonly clusterId: string
  readonly node: number
  /** The applied index of each of the node's replicas that can serve reads and knows its leader. */
  readonly applied: readonly (readonly [log: LogName, index: number])[]
}
