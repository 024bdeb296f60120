import type { KeyRange, KeyValueStore, RangeOptions, StoredRow } from './key-value-store.ts'

export type ScanOptions = Omit<RangeOptions, 'limit' | 'reverse'>

/** An internal extension of a store whose `range` refuses wide ranges: Cassandra with `partitionAt`. */
export interface UnorderedScans {
  /** Reads all rows of a range in an order of the store's choice, which is the same in every call. It reads no snapshot. */
  scanUnordered?(range: KeyRange, options?: ScanOptions): AsyncIterable<StoredRow>
}

const unorderedScansOf = (store: KeyValueStore): UnorderedScans => store as UnorderedScans

export const hasUnorderedScans = (store: KeyValueStore): boolean =>
  unorderedScansOf(store).scanUnordered !== undefined

/** Reads all rows of a range for a caller that needs no order. They are in key order unless `hasUnorderedScans`. */
export const scanRange = (
  store: KeyValueStore,
  range: KeyRange,
  options: ScanOptions,
): AsyncIterable<StoredRow> =>
  unorderedScansOf(store).scanUnordered?.(range, options) ?? store.range(range, options)
