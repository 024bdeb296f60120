import type { Operation } from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'

/** Leaves room for keys. */
const COMMIT_BYTES_MAX = 1_500_000

/** How many of these, from the first on, one commit can write: one at least. */
export function countThatFits(jobs: readonly { readonly operations: readonly Operation[] }[]): number {
  let count = 0
  let sizeBytes = 0
  const end = jobs.findIndex(({ operations }, at) => {
    count += operations.length
    for (const each of operations) sizeBytes += each.kind === 'put' ? each.value.length : 0
    return at > 0 && (count > limits.commitOperationsMax || sizeBytes > COMMIT_BYTES_MAX)
  })
  return end === -1 ? jobs.length : end
}
