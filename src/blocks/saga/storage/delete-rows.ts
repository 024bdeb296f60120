import type {
  Comparison,
  KeyRange,
  KeyValueStore,
  Operation,
} from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'

/**
 * Deletes the rows of a key range in batches. Each commit is conditional on `comparisons`. Stops and returns false if a
 * comparison fails.
 */
export async function deleteRows(
  store: KeyValueStore,
  range: KeyRange,
  comparisons: readonly Comparison[],
): Promise<boolean> {
  for (;;) {
    const operations: Operation[] = []
    for await (const { key } of store.range(range, { limit: limits.commitOperationsMax, valueBytesMax: 0 }))
      operations.push({ kind: 'delete', key })
    if (operations.length > 0 && !(await store.commit({ comparisons, operations })).committed) return false
    if (operations.length < limits.commitOperationsMax) return true
  }
}
