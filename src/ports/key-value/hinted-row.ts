import type { Version } from './version.ts'

/** A row of a queue, as a hint names it; see `JobHints`. */
export interface HintedRow {
  /** The row's key, or only its start. That shows its kind, priority and due time, but omits the id of the job or of its key. */
  readonly key: Uint8Array
  /** The commit that changed the row, by which the store finds the rest of the key. */
  readonly version: Version
}
