/** The progress of replication from one cluster to the other. */
export interface LinkProgress {
  /** The number of keys compared with the other cluster since this process started replicating. */
  readonly copied: number
  /** Since when the oldest unreplicated change has been waiting, or undefined if there is none. */
  readonly waitingSinceMs: number | undefined
  /** The last error of that change. */
  readonly problem: string | undefined
}
