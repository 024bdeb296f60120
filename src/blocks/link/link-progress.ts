/** How far one cluster has told the other. */
export interface LinkProgress {
  /** Keys that were compared with the other cluster since this process copies. */
  readonly copied: number
  /** Since when a change waits for the other cluster; undefined when none does. */
  readonly waitingSinceMs: number | undefined
  /** Why it waits. */
  readonly problem: string | undefined
}
