import type { LogIndex } from '../../../foundation/ids.ts'

/**
 * A position between two changes. It follows all changes of the entries below `index`, and the first
 * `ordinal` changes of entry `index`. So `{ index: n + 1, ordinal: 0 }` follows all of entry n.
 */
export interface FeedPosition {
  readonly index: LogIndex
  readonly ordinal: number
}

/** A change feed position from which any node can resume a watch. The public `Cursor` type is its string form. */
export interface CursorPosition extends FeedPosition {
  /**
   * Identifies the cluster whose log the index refers to: a checksum of the cluster ID. Restoring a backup changes it,
   * which invalidates older cursors.
   */
  readonly history: number
}
