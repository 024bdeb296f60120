/** The progress of replication from one cluster to the other. */
export interface LinkProgress {
  /** The number of keys compared with the other cluster since this process started replicating. */
  readonly copied: number
  /** When the oldest unreplicated change started waiting. Undefined if all changes are replicated. */
  readonly waitingSinceMs: number | undefined
  /** The last error from replicating the oldest unreplicated change. */
  readonly problem: string | undefined
}
