import { text } from '../../../foundation/bytes.ts'
import type { Comparison, Operation } from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'

/**
 * Maximum total size of the values in a commit that a block assembles. It leaves room for the keys within etcd's
 * request limit of 1.5 MiB.
 */
export const COMMIT_BYTES_MAX = 1_500_000

/**
 * Returns how many jobs from the start of the list fit into one commit; the first job is always included. It assumes
 * that a job without `comparisons` has no more of them than operations, and reserves room for `extraComparisons`.
 * `countOf` returns how many operations the next job adds, if the caller merges some of them.
 */
export function countThatFits(
  jobs: readonly {
    readonly operations: readonly Operation[]
    readonly comparisons?: readonly Comparison[]
  }[],
  extraComparisons = 0,
  countOf = (operations: readonly Operation[]): number => operations.length,
): number {
  let count = extraComparisons
  let sizeBytes = 0
  const end = jobs.findIndex(({ operations, comparisons }, at) => {
    count += Math.max(countOf(operations), comparisons?.length ?? 0)
    for (const each of operations) sizeBytes += each.kind === 'put' ? each.value.length : 0
    return at > 0 && (count > limits.commitOperationsMax || sizeBytes > COMMIT_BYTES_MAX)
  })
  return end === -1 ? jobs.length : end
}

/**
 * Keeps only the last operation on each row, because a commit may write a row only once. Jobs with the same job key all
 * write the same notice row.
 */
export const withoutRepeats = (operations: readonly Operation[]): Operation[] => [
  ...new Map(operations.map((operation) => [text(operation.key), operation])).values(),
]
