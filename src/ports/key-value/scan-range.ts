import type { KeyRange, KeyValueStore, ScanOptions, StoredRow } from './key-value-store.ts'

/** Reads all rows of a range for a caller that needs no order. They are in key order unless the store has `scan`. */
export const scanRange = (
  store: KeyValueStore,
  range: KeyRange,
  options: ScanOptions,
): AsyncIterable<StoredRow> => store.scan?.(range, options) ?? store.range(range, options)
