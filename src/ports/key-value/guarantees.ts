/**
 * The guarantees that an engine provides. Opening a keyspace that requires more fails; a guarantee is never silently
 * weakened.
 */
export interface Guarantees {
  readonly engine: string
  /** The strongest read consistency that the engine supports. */
  readonly read: 'strong' | 'eventual'
  /** Where a write is stored when it is acknowledged: on the disks of a majority, on one disk, or only in memory. */
  readonly durability: 'majority-synced' | 'synced' | 'memory'
  /** Whether retries with the same idempotency key are applied at most once. */
  readonly idempotentRetries: boolean
  /** The scope of an atomic `commit`: any keys of one partition, or a single key. */
  readonly commit: 'partition' | 'key'
  /** Whether `watch` and `cursor` are supported, with changes delivered in order and without gaps or duplicates. */
  readonly watch: boolean
  /** Whether `lease()` and the put options `lease` and `ttlMs` are supported. Cassandra has `ttlMs` alone. */
  readonly leases: boolean
  /** Whether a commit can join a SQL transaction in the database that holds the store (default false). */
  readonly sqlTransactions?: boolean
  /** Whether leaderless keyspaces are supported (default false). */
  readonly leaderless?: boolean
  /** Whether a keyspace can be split into partitions with separate leaders (default false). */
  readonly partitions?: boolean
  /**
   * Whether the engine marks a row for reindexing when a client writes the row without updating its secondary indexes
   * (default false). This applies to keyspaces that have index definitions (the row `+index\0KEYSPACE\0defs`). The mark
   * is written in the same commit as the row, whichever client sent the commit. The expiry of a row leaves no mark.
   */
  readonly changeTracking?: boolean
}
