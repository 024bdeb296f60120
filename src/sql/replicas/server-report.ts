import type { Position } from './position.ts'

/** A database server's replication role and log position, as its status query returned them. */
export interface ServerReport {
  /** An identifier that a primary and all of its replicas share. */
  readonly system: string
  /** The name of the database, if `system` does not depend on it. */
  readonly database?: string
  /**
   * Distinguishes this server from others with the same `system`, such as clones. May change when the server restarts.
   */
  readonly instance?: string
  readonly isPrimary: boolean
  readonly position: Position
  /**
   * Identifiers derived from the server's replication history. A replica belongs to the current primary if the two
   * servers' lists share an identifier. Set for MariaDB and MySQL, whose replicas cannot report their primary's epoch.
   */
  readonly lineage?: readonly string[]
  /** On MySQL, the server's UUID and the GTID set that it has executed. */
  readonly gtids?: { readonly server: string; readonly executed: string }
  /** Set if epoch numbers can only be compared for equality: a higher epoch does not mean a more recent primary. */
  readonly isUnordered?: true
  /**
   * On MariaDB and MySQL, whether the server replicates. `ended`: it has no source, or has continued the log with its own
   * writes. `unknown`: it is stopped, or the user may not see its state.
   */
  readonly replication?: 'running' | 'ended' | 'unknown'
  /** Set for a MariaDB server that lacks `read_only`, even if it reports as a replica. */
  readonly isWritable?: boolean
  /** On PostgreSQL, identifies the database's logical subscriptions, if it has any. */
  readonly subscriptions?: string
  /** The server denies the functions that report its log position, so `system` and `position` are placeholders. */
  readonly hidesPosition?: true
}
