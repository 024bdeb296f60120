import { unreachable } from '../../../foundation/assert.ts'
import type { NodeId } from '../../../foundation/ids.ts'
import { type InflightLimits, Inflights } from './inflights.ts'
import type { SnapshotTransfer } from './snapshot-transfer.ts'

/**
 * - `probe`: the point where the logs match is unknown; one message at a time searches for it.
 * - `replicate`: it is known; messages are pipelined as far as the window allows.
 * - `snapshot`: the follower needs compacted entries; a snapshot is in flight and no entries are sent.
 */
export type ProgressState = 'probe' | 'replicate' | 'snapshot'

/** What a leader knows of one member (itself included). `match` < `next` always. */
export class Progress {
  readonly id: NodeId
  readonly inflights: Inflights
  isLearner: boolean
  /** Whether this follower gets every message immediately instead of in delayed batches; see `FastQuorum`. */
  isPreferred = false
  state: ProgressState = 'probe'
  /** The last index known to be durable on the member and equal to our log. */
  match = 0
  /** The first index to send next. */
  next: number
  /** Whether an append is in flight to this member. Used only in the `probe` state, which allows one at a time. */
  probeSent = false
  /** The snapshot transfer in progress. Set only in the `snapshot` state. */
  transfer: SnapshotTransfer | undefined
  /** Whether the member was sent a snapshot, and has not yet caught up with the entries that follow it. */
  isRebuilding = false
  /** The first index of the archived entries that the host is reading for this member. */
  readingFrom: number | undefined
  /** The state of the request for room on the path to this member; see `CatchUpConfig.sharesPaths`. */
  window: 'unasked' | 'awaited' | 'open' = 'unasked'
  /** A time at which the commit index was no higher than `match` is now. */
  currentAsOfMs = Number.NEGATIVE_INFINITY
  /** The commit index at a later time, which the member has yet to reach. */
  #target = { index: 0, atMs: Number.NEGATIVE_INFINITY }
  /** When the last message of this term arrived from the member. */
  lastHeardMs: number
  /** The ID of the newest round of reads for which this member has confirmed our leadership in this term. */
  readContext = 0
  /**
   * The earliest time for the next retransmission to this member. It prevents a burst of heartbeat responses from
   * causing a burst of retransmissions.
   */
  retryAtMs = 0
  /** The value of `match` at the previous retransmission check. Used to detect that replication has stalled. */
  matchAtRetry = 0

  constructor(id: NodeId, options: ProgressOptions) {
    this.id = id
    this.next = options.next
    this.isLearner = options.isLearner
    this.lastHeardMs = options.nowMs
    this.inflights = new Inflights(options.limits)
  }

  get isPaused(): boolean {
    switch (this.state) {
      case 'probe':
        return this.probeSent
      case 'replicate':
        return this.inflights.isFull
      case 'snapshot':
        return true
      default:
        return unreachable(this.state)
    }
  }

  becomeProbe(): void {
    this.#leave()
    this.state = 'probe'
    this.next = this.match + 1
  }

  becomeReplicate(): void {
    this.#leave()
    this.state = 'replicate'
    this.next = this.match + 1
  }

  becomeSnapshot(transfer: SnapshotTransfer): void {
    this.#leave()
    this.state = 'snapshot'
    this.transfer = transfer
    this.isRebuilding = true
  }

  /** Records that the member has all entries up to `index`. Returns whether `match` advanced. */
  acknowledge(index: number): boolean {
    this.inflights.freeUpTo(index)
    if (this.next <= index) this.next = index + 1
    if (index <= this.match) return false
    this.match = index
    return true
  }

  /** Updates `currentAsOfMs`. Call it after each response. */
  measureLag(commitIndex: number, nowMs: number): void {
    if (this.match < this.#target.index) return
    this.currentAsOfMs = this.#target.atMs
    this.#target.index = commitIndex
    this.#target.atMs = nowMs
  }

  #leave(): void {
    this.probeSent = false
    this.transfer = undefined
    this.inflights.clear()
  }
}

export interface ProgressOptions {
  readonly next: number
  readonly isLearner: boolean
  readonly nowMs: number
  readonly limits: InflightLimits
}
