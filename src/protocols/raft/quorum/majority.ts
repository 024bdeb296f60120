import type { NodeId } from '../../../foundation/ids.ts'

/** The highest index that a voter has acknowledged, or 0 if unknown. */
export type AcknowledgedIndex = (voter: NodeId) => number

/** A voter's response, or undefined if it has not responded yet. */
export type VoteOf = (voter: NodeId) => boolean | undefined

export type VoteResult = 'won' | 'lost' | 'pending'

export const majoritySize = (voters: number): number => (voters >> 1) + 1

/**
 * The highest index that a majority has acknowledged. Infinite if there are no voters, so that an empty voter set in a
 * joint configuration never limits the other set's result.
 *
 * The algorithm is quadratic in the number of voters, which is small, and allocates nothing.
 */
export function majorityCommittedIndex(
  voters: readonly NodeId[],
  acknowledged: AcknowledgedIndex,
  sizeOf = majoritySize,
): number {
  if (voters.length === 0) return Number.POSITIVE_INFINITY
  const needed = sizeOf(voters.length)
  let committed = 0
  for (let i = 0; i < voters.length; i++) {
    const index = acknowledged(voters[i]!)
    if (index <= committed) continue
    let reached = 0
    for (let j = 0; j < voters.length; j++) if (acknowledged(voters[j]!) >= index) reached++
    if (reached >= needed) committed = index
  }
  return committed
}

/**
 * Tallies a vote as `won`, `lost` or `pending`. With no voters the result is `won`, so that an empty voter set in a
 * joint configuration never blocks the other set.
 */
export function majorityVoteResult(
  voters: readonly NodeId[],
  voteOf: VoteOf,
  sizeOf = majoritySize,
): VoteResult {
  if (voters.length === 0) return 'won'
  const needed = sizeOf(voters.length)
  let granted = 0
  let missing = 0
  for (const voter of voters) {
    const vote = voteOf(voter)
    if (vote === true) granted++
    else if (vote === undefined) missing++
  }
  if (granted >= needed) return 'won'
  return granted + missing >= needed ? 'pending' : 'lost'
}
