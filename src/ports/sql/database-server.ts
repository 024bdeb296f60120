/** One of the servers of a database, as it was seen last. */
export interface DatabaseServer {
  /** Its address, without user and password. */
  readonly name: string
  readonly role: 'primary' | 'replica' | 'unknown'
  /** Where it is in the log of the primary, as the database writes it, and which timeline that belongs to. */
  readonly position?: string
  readonly timeline?: number
  /** How long ago the primary was there. */
  readonly lagMs?: number
  /** Reads that it has answered. */
  readonly reads: number
  /** Reads that it was asked for and did not answer: it failed, or it did not have in time what the reader had written. */
  readonly failed: number
  readonly tooOld: number
  /** Reads that needed an extra round trip to learn whether it has the reader's writes. Processes of older releases do not report it. */
  readonly waited?: number
  /**
   * Why it answers no reads now: it does not answer, it belongs to another database or to an epoch that ended with a failover, or it is too far behind.
   */
  readonly leftOut?: LeftOut
  /** What went wrong when it was asked last. */
  readonly problem?: string
}

export type LeftOut = 'away' | 'another-database' | 'another-epoch' | 'behind'
