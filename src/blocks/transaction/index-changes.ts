import type { CallOptions, Operation, RangeComparison } from '../../ports/key-value/key-value-store.ts'
import type { IndexSet } from '../keyspace/indexes/index-set.ts'
import { checkIndexedCommitSize, WritePlanner } from '../keyspace/indexes/plan-writes.ts'
import type { Changes } from './participant.ts'
import type { UsedKey } from './used-keys.ts'

/**
 * Adds the secondary-index updates for an attempt's writes to its commit. Returns the key ranges that must be unchanged
 * for the commit to succeed. `changes.operations` must start with one operation for each of `writes`.
 */
export async function addIndexChanges(
  sets: ReadonlyMap<string, IndexSet>,
  writes: readonly UsedKey[],
  changes: Changes,
  options: () => CallOptions,
): Promise<RangeComparison[]> {
  const ranges: RangeComparison[] = []
  for (const [keyspace, set] of sets) {
    const own: Operation[] = changes.operations.filter((_, i) => writes[i]?.keyspace === keyspace)
    const planner = await WritePlanner.of(set, own, set.call(options()))
    const planned = await planner.afterReading(true)
    changes.comparisons.push(...planned.comparisons)
    changes.operations.push(...planned.operations)
    ranges.push(...planned.ranges)
  }
  checkIndexedCommitSize(changes.operations.length)
  return ranges
}
