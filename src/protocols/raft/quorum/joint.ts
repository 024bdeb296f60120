import type { NodeId } from '../../../foundation/ids.ts'
import {
  type AcknowledgedIndex,
  majorityCommittedIndex,
  majoritySize,
  majorityVoteResult,
  type VoteOf,
  type VoteResult,
} from './majority.ts'

/**
 * The voters of a membership. During a joint configuration, `votersOutgoing` is not empty, and a decision needs a
 * quorum of both sets (dissertation, 4.3).
 */
export interface JointVoters {
  readonly voters: readonly NodeId[]
  readonly votersOutgoing: readonly NodeId[]
}

/**
 * Returns the highest log index that a quorum of both the incoming and the outgoing voters has acknowledged. `sizeOf`
 * gives the quorum size for a number of voters (a majority by default).
 */
export function jointCommittedIndex(
  joint: JointVoters,
  acknowledged: AcknowledgedIndex,
  sizeOf = majoritySize,
): number {
  const incoming = majorityCommittedIndex(joint.voters, acknowledged, sizeOf)
  if (joint.votersOutgoing.length === 0) return incoming
  return Math.min(incoming, majorityCommittedIndex(joint.votersOutgoing, acknowledged, sizeOf))
}

export function jointVoteResult(joint: JointVoters, voteOf: VoteOf, sizeOf = majoritySize): VoteResult {
  const incoming = majorityVoteResult(joint.voters, voteOf, sizeOf)
  const outgoing = majorityVoteResult(joint.votersOutgoing, voteOf, sizeOf)
  if (incoming === outgoing) return incoming
  // The vote is lost if it is lost in either voter set. Otherwise it is still pending in one of them.
  return incoming === 'lost' || outgoing === 'lost' ? 'lost' : 'pending'
}

export const isVoter = (joint: JointVoters, node: NodeId): boolean =>
  joint.voters.includes(node) || joint.votersOutgoing.includes(node)
