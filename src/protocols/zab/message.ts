import type { NodeId } from '../../foundation/ids.ts'

/** An entry of the replicated log (Zab's history): a value, and the epoch of the leader that assigned its position. */
export interface Proposal {
  readonly epoch: number
  readonly value: string
}

/** A node's durable state. */
export interface ZabSaved {
  /** The newest epoch that the node has accepted from a prospective leader, promising to ignore older epochs. */
  readonly accepted: number
  /** The epoch of the leader whose history the node has adopted. */
  readonly current: number
  readonly history: readonly Proposal[]
}

/**
 * A vote in a leader election. It names a candidate, with the values that show how up to date the candidate's log is.
 */
export interface Vote {
  readonly candidate: NodeId
  readonly current: number
  readonly lastEpoch: number
  readonly length: number
}

export type ZabMessage =
  /** A vote in the leader election (phase 0). `isSettled` means that the sender already follows this candidate. */
  | { readonly type: 'vote'; readonly round: number; readonly vote: Vote; readonly isSettled: boolean }
  /** Phase 1: the sender offers to follow the receiver. */
  | { readonly type: 'follow'; readonly accepted: number }
  | { readonly type: 'new-epoch'; readonly epoch: number }
  | {
      readonly type: 'epoch-accepted'
      readonly epoch: number
      /**
       * Whether this message counts toward the new leader's quorum of promises. False if the sender had already
       * promised this epoch.
       */
      readonly counts: boolean
      readonly current: number
      readonly history: readonly Proposal[]
    }
  /**
   * Carries the leader's whole log, which the receiver must adopt. Sent in phase 2 (synchronization), and later to any
   * follower that lags.
   */
  | { readonly type: 'new-leader'; readonly epoch: number; readonly history: readonly Proposal[] }
  /** Asks a follower to append `value` at log position `place` (phase 3, broadcast). */
  | { readonly type: 'propose'; readonly epoch: number; readonly place: number; readonly value: string }
  /** A follower's acknowledgement that it has the first `length` entries of the leader's log. */
  | { readonly type: 'has'; readonly epoch: number; readonly length: number }
  /** Tells a follower that the first `count` log entries are committed. */
  | { readonly type: 'decided'; readonly epoch: number; readonly count: number }
