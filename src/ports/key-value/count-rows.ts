import type { CountedRange, CountResult } from './count.ts'
import type { KeyRange, KeyValueStore, ReadOptions } from './key-value-store.ts'
import { RowCounter, spanOf, valueBytesOf } from './row-counter.ts'
import { validateRowCount } from './validate-row-count.ts'

type Store = Pick<KeyValueStore, 'range' | 'count'>

/** Emulates `count` with one scan, which also reads the rows between the ranges. */
export async function countByScan(
  store: Store,
  ranges: readonly CountedRange[],
  options?: ReadOptions,
): Promise<CountResult> {
  validateRowCount(ranges, options)
  const counter = new RowCounter(ranges)
  for await (const row of store.range(spanOf(ranges), { ...options, valueBytesMax: valueBytesOf(ranges) }))
    counter.add(row)
  return counter.result
}

/** Calls `store.count`, or emulates it if the store does not implement it. */
export const countRows = (
  store: Store,
  ranges: readonly CountedRange[],
  options?: ReadOptions,
): Promise<CountResult> => store.count?.(ranges, options) ?? countByScan(store, ranges, options)

/** Counts all rows of a range, which must have an upper bound. */
export async function countRange(
  store: Store,
  { from, to }: KeyRange,
  options?: ReadOptions,
): Promise<number> {
  const [counts] = await countRows(store, [{ from, to: to!, filters: [{}] }], options)
  return counts![0]!.count
}
