import type { CoreEffect } from '../core.ts'

export type Decision = 'committed' | 'aborted'

/**
 * A participant's state. `ready`: it voted yes and can no longer abort unilaterally. `pre-committed` (three-phase
 * commit only): it knows that all participants voted yes.
 */
export type Stage = 'working' | 'ready' | 'pre-committed' | Decision

/**
 * The messages of two-phase and three-phase commit. `turn` numbers the successive leaders of a transaction: 0 is the
 * coordinator, and each participant that takes over from it uses a higher number.
 */
export type CommitMessage =
  | { readonly type: 'prepare' }
  | { readonly type: 'vote'; readonly isYes: boolean }
  | { readonly type: 'pre-commit'; readonly turn: number }
  | { readonly type: 'pre-committed'; readonly turn: number }
  | { readonly type: 'decision'; readonly decision: Decision }
  /** Sent by a participant that takes over from a failed coordinator, to request the other participants' states. */
  | { readonly type: 'ask-stage'; readonly turn: number }
  | { readonly type: 'stage'; readonly turn: number; readonly stage: Stage }
  /** Sent by a node that missed the commit or abort decision, to ask for it. */
  | { readonly type: 'ask-decision' }

/** A node's durable state. */
export interface CommitSaved {
  readonly stage: Stage
}

export type CommitEffect = CoreEffect<CommitMessage, CommitSaved>

export interface CommitOptions {
  readonly phases: 2 | 3
  /**
   * The upper bound of a round trip on a healthy network. Three-phase commit relies on it for safety; two-phase commit
   * does not.
   */
  readonly roundTripMs: number
}

export const isDecision = (stage: Stage): stage is Decision => stage === 'committed' || stage === 'aborted'
