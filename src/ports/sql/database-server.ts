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
  /** Number of reads that the server could not serve because it did not have the reader's own writes in time. */
  readonly tooOld: number
  /**
   * Number of reads that needed an extra round trip to check whether the server has the reader's writes. Processes of
   * older releases do not report it.
   */
  readonly waited?: number
  /**
   * Why the server is currently excluded from reads: it is unreachable (`away`), belongs to a different database
   * (`another-database`) or to an epoch that ended with a failover (`another-epoch`), lags too much (`behind`), or its lag cannot be
   * measured because the functions that report log positions are denied (`no-position`).
   */
  readonly leftOut?: LeftOut
  /** The error from the most recent request to the server. */
  readonly problem?: string
}

export type LeftOut = 'away' | 'another-database' | 'another-epoch' | 'behind' | 'no-position'
