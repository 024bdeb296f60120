import type { Operation } from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'

/**
 * Maximum total size of the values in one commit of jobs. Keys are not counted, so it is low enough to leave room for
 * them.
 */
const COMMIT_BYTES_MAX = 1_500_000

/**
 * Returns how many of the leading jobs fit into one commit. The first job always counts. A job may have as many
 * comparisons as operations, and the commit may have `extraComparisons` more.
 */
export function countThatFits(
  jobs: readonly { readonly operations: readonly Operation[] }[],
  extraComparisons = 0,
): number {
  let count = extraComparisons
  let sizeBytes = 0
  const end = jobs.findIndex(({ operations }, at) => {
    count += operations.length
    for (const each of operations) sizeBytes += each.kind === 'put' ? each.value.length : 0
    return at > 0 && (count > limits.commitOperationsMax || sizeBytes > COMMIT_BYTES_MAX)
  })
  return end === -1 ? jobs.length : end
}
