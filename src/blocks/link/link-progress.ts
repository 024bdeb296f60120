/** The progress of replication from one cluster to the other. */
export interface LinkProgress {
  /** The number of keys compared with the other cluster since this process started replicating. */
  readonly copied: number
  /** The time since which the oldest unreplicated change has been waiting, or undefined if there is none. */
  readonly waitingSinceMs: number | undefined
  /** The last error from replicating the oldest unreplicated change. */
  readonly problem: string | undefined
}
