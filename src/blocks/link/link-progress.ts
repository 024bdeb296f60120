/** The changes that have not been replicated yet. */
export interface Backlog {
  /** When the oldest unreplicated change started waiting. Undefined if all changes are replicated. */
  readonly waitingSinceMs: number | undefined
  /** The last error from replicating the oldest change that has failed. */
  readonly problem: string | undefined
}

/** The progress of replication from one cluster to the other. */
export interface LinkProgress extends Backlog {
  /** The number of keys compared with the other cluster since this process started replicating. */
  readonly copied: number
}
