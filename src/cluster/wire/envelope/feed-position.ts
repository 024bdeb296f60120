import type { LogIndex } from '../../../foundation/ids.ts'

/**
 * A place between two changes. All changes of the entries below `index` lie before it, and the first `ordinal` of entry
 * `index`. So `{ index: n + 1, ordinal: 0 }` lies after everything of entry n.
 */
export interface FeedPosition {
  readonly index: LogIndex
  readonly ordinal: number
}

/** A place that another node can go on from; a port's `Cursor` is its text. */
export interface CursorPosition extends FeedPosition {
  /** Names the history that the index belongs to: a restored cluster has another one. */
  readonly history: number
}
