import type { NodeId } from '../../foundation/ids.ts'

/** An entry of the replicated log (Zab's history): a value, and the epoch of the leader that assigned its position. */
export interface Proposal {
  readonly epoch: number
  readonly value: string
}

/** A node's durable state. */
export interface ZabSaved {
  /** The newest epoch that the node has promised to a leader. */
  readonly accepted: number
  /** The epoch of the leader whose history the node has adopted. */
  readonly current: number
  readonly history: readonly Proposal[]
}

/** A candidate, and how recent its history is. */
export interface Vote {
  readonly candidate: NodeId
  readonly current: number
  readonly lastEpoch: number
  readonly length: number
}

export type ZabMessage =
  /** Phase 0. `isSettled`: the sender has finished its election and follows this candidate. */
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
  /** Phase 2, also sent to a lagging follower: the history that all nodes must adopt. */
  | { readonly type: 'new-leader'; readonly epoch: number; readonly history: readonly Proposal[] }
  /** Phase 3 of Zab (broadcast). */
  | { readonly type: 'propose'; readonly epoch: number; readonly place: number; readonly value: string }
  /** The follower has the leader's history up to this length. */
  | { readonly type: 'has'; readonly epoch: number; readonly length: number }
  /** The first `count` values are decided. */
  | { readonly type: 'decided'; readonly epoch: number; readonly count: number }
