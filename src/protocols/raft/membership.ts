import type { NodeId } from '../../foundation/ids.ts'

/**
 * The members of a group. `votersOutgoing` is non-empty during a joint configuration, in which both majorities must
 * agree (Raft dissertation, section 4.3). `learnersNext` are outgoing voters that become learners when it ends.
 */
export interface Membership {
  readonly voters: readonly NodeId[]
  readonly votersOutgoing: readonly NodeId[]
  readonly learners: readonly NodeId[]
  readonly learnersNext: readonly NodeId[]
  /** Whether the leader leaves the joint configuration automatically. */
  readonly autoLeave: boolean
}

export type MembershipStep =
  | { readonly kind: 'add-voter'; readonly node: NodeId }
  | { readonly kind: 'add-learner'; readonly node: NodeId }
  | { readonly kind: 'remove'; readonly node: NodeId }

/**
 * - `auto`: one step is applied directly; several go through a joint configuration that is left automatically.
 * - `joint`: a joint configuration that is left automatically, even for one step.
 * - `joint-explicit`: a joint configuration that stays until an empty change is proposed.
 *
 * An empty list of steps leaves a joint configuration.
 */
export interface MembershipChange {
  readonly transition: 'auto' | 'joint' | 'joint-explicit'
  readonly steps: readonly MembershipStep[]
  /** Opaque host data, such as a member's address. It is stored with the entry and never read by the core. */
  readonly context?: Uint8Array
}

/** The empty membership, used by a node that holds none of its Raft group's data. */
export const noMembers: Membership = {
  voters: [],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
}
