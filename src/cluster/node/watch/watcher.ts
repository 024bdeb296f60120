import { compareBytes } from '../../../foundation/bytes.ts'
import type { LogIndex } from '../../../foundation/ids.ts'
import type { ChangeBatch, WireChange } from '../../wire/envelope/change-batch.ts'
import type { ErrorResponse } from '../../wire/envelope/envelope.ts'
import type { CursorPosition } from '../../wire/envelope/feed-position.ts'

/** The destination of a watch's changes: a connection, or a caller in this process. */
export interface WatchOutlet {
  /** `sequence`: see `ChangesEnvelope`. */
  changes(id: number, sequence: number, batch: ChangeBatch): void
  /** The last message of a watch. */
  ended(id: number, reason: ErrorResponse): void
}

/**
 * - `caught-up`: has everything that the hub has seen, and receives new changes with all other such watchers
 * - `behind`: reads the missing changes from the feed, together with nearby watchers
 * - `blocked`: behind, with its window closed
 * - `ahead`: its position is past what this node has applied
 */
export type WatcherState = 'caught-up' | 'behind' | 'blocked' | 'ahead' | 'ended'

/** A watched range and its watchers. */
export class WatchedRange {
  readonly from: Uint8Array
  readonly to: Uint8Array | undefined
  /** The range's serial number, which increases with each new range. */
  readonly number: number
  /** The watchers that have all changes of the range up to the hub's position. */
  readonly caughtUp = new Set<Watcher>()
  /** The number of its watchers, in any state. */
  size = 0
  /** The changes that the current iteration has found in this range. */
  pending: WireChange[] = []

  constructor(from: Uint8Array, to: Uint8Array | undefined, number: number) {
    this.from = from
    this.to = to
    this.number = number
  }

  includes(key: Uint8Array): boolean {
    return compareBytes(this.from, key) <= 0 && (this.to === undefined || compareBytes(key, this.to) < 0)
  }
}

/** The node's state for one open watch. Kept small, because there are thousands. */
export class Watcher {
  readonly outlet: WatchOutlet
  readonly id: number
  readonly range: WatchedRange
  readonly windowBytes: number
  state: WatcherState = 'behind'
  allowedBytes: number
  sentBytes = 0
  /** The sequence number of the last message. */
  sequence = 0
  /** The number of sweeps since the last message. */
  quietSweeps = 0
  /** The number of sweeps for which it has been ahead. */
  aheadSweeps = 0
  /** Whether it was sent the end position of a split partition. */
  knowsEnd = false
  /** The watcher's log position. While it is caught up, the hub's position applies instead. */
  index: LogIndex
  ordinal: number

  constructor(
    outlet: WatchOutlet,
    id: number,
    range: WatchedRange,
    after: CursorPosition,
    windowBytes: number,
  ) {
    this.outlet = outlet
    this.id = id
    this.range = range
    this.index = after.index
    this.ordinal = after.ordinal
    this.windowBytes = windowBytes
    this.allowedBytes = windowBytes
  }

  /**
   * Whether this many bytes fit in the window. One change of any size is admitted while half of the window is open;
   * otherwise it would wait forever.
   */
  admits(sizeBytes: number, isOneChange: boolean): boolean {
    const roomBytes = this.allowedBytes - this.sentBytes
    return sizeBytes <= roomBytes || (isOneChange && 2 * roomBytes >= this.windowBytes)
  }
}
