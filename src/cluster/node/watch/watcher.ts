import { compareBytes } from '../../../foundation/bytes.ts'
import type { LogIndex } from '../../../foundation/ids.ts'
import type { ChangeBatch, WireChange } from '../../wire/envelope/change-batch.ts'
import type { ErrorResponse } from '../../wire/envelope/envelope.ts'
import type { CursorPosition } from '../../wire/envelope/feed-position.ts'

/** The destination of a watch's changes: a connection, or a caller in this process. */
export interface WatchOutlet {
  /** Delivers a batch of changes to watch `id`. For `sequence`, see `ChangesEnvelope`. */
  changes(id: number, sequence: number, batch: ChangeBatch): void
  /** Reports that watch `id` has ended, and why. No message for it follows. */
  ended(id: number, reason: ErrorResponse): void
}

/**
 * The state of a watcher:
 *
 * - `caught-up`: has all changes that this node has applied, and receives new ones with all other such watchers
 * - `behind`: reads the missing changes from the change feed, together with watchers at nearby positions
 * - `blocked`: behind, and its flow-control window is full
 * - `ahead`: its position is past what this node has applied
 */
export type WatcherState = 'caught-up' | 'behind' | 'blocked' | 'ahead' | 'ended'

/** A watched range and its watchers. */
export class WatchedRange {
  readonly from: Uint8Array
  readonly to: Uint8Array | undefined
  /** The range's serial number, which increases with each new range. */
  readonly number: number
  /** The watchers that have been sent every change of this range that the node has processed so far. */
  readonly caughtUp = new Set<Watcher>()
  /** The number of watchers of this range, in any state. */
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
  /** The number of the hub's periodic checks since this watcher was last sent a message. Used to time heartbeats. */
  quietSweeps = 0
  /** The number of the hub's periodic checks during which this watcher's position was beyond the node's applied log. */
  aheadSweeps = 0
  /**
   * Whether the watcher has been sent its final position in this group, after its keys moved elsewhere (as in a split).
   */
  knowsEnd = false
  /**
   * The position in the change feed up to which changes were sent. Not updated while the watcher is caught up, because
   * it then shares the position of `WatchHub`.
   */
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
   * Whether this many bytes fit in the watcher's flow-control window. A single change of any size is allowed while at
   * least half of the window is free; otherwise a large change would wait forever.
   */
  admits(sizeBytes: number, isOneChange: boolean): boolean {
    const roomBytes = this.allowedBytes - this.sentBytes
    return sizeBytes <= roomBytes || (isOneChange && 2 * roomBytes >= this.windowBytes)
  }
}
