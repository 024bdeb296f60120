/** The last observed state of one server of a replicated SQL database. */
export interface DatabaseServer {
  /** The server's address, without credentials. */
  readonly name: string
  readonly role: 'primary' | 'replica' | 'unknown'
  /** The server's position in the primary's log, in the database's own notation. */
  readonly position?: string
  /** The timeline that `position` belongs to. */
  readonly timeline?: number
  /** Replication lag: how long ago the primary was at `position`. */
  readonly lagMs?: number
  /** Number of reads that the server has served. */
  readonly reads: number
  /** Number of reads that were routed to the server and failed. */
  readonly failed: number
  /** Number of reads that the server could not serve because it had not caught up with the reader's own writes. */
  readonly tooOld: number
  /**
   * Number of reads that needed an extra round trip to check whether the server has the reader's writes. Processes of
   * older releases do not report it.
   */
  readonly waited?: number
  /**
   * Why the server is currently excluded from reads. `away`: it is unreachable. `another-database`: it belongs to a
   * different database. `another-epoch`: its log is from before a failover, or it accepts writes. `behind`: it lags too much. `no-position`:
   * its lag is unknown, because the database user may not query log positions.
   */
  readonly leftOut?: LeftOut
  /** The error from the most recent request to the server, or the errant transactions of a MySQL replica. */
  readonly problem?: string
}

export type LeftOut = 'away' | 'another-database' | 'another-epoch' | 'behind' | 'no-position'
