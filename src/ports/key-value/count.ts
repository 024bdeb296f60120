import type { Version } from './version.ts'

/** A key range whose rows `KeyValueStore.count` counts. */
export interface CountedRange {
  /** Inclusive lower bound. */
  readonly from: Uint8Array
  /** Exclusive upper bound. */
  readonly to: Uint8Array
  /** A row counts for the first filter that it matches, or for none. */
  readonly filters: readonly RowFilter[]
}

/** Matches the rows that meet all its conditions, so `{}` matches every row. */
export interface RowFilter {
  readonly key?: readonly KeyCondition[]
  readonly header?: readonly HeaderCondition[]
  /** Also finds the lowest value of this part of the keys. */
  readonly minimumOf?: KeySlice
  /** Also returns the rows, with this many leading bytes of each value. */
  readonly listedBytes?: number
}

/** The `length` bytes of a key from the offset `at`, or fewer if the key ends before. */
export interface KeySlice {
  readonly at: number
  readonly length: number
}

/** Holds if `from` <= the slice < `to`, compared bytewise in UTF-8. */
export interface KeyCondition extends KeySlice {
  readonly from?: string
  readonly to?: string
}

/**
 * A condition on the header of a value: its first line, if that ends within 2,048 bytes. It holds if the header contains
 * `after`, and `from` <= n < `to` for the number n whose digits (at most 16) follow the first occurrence. Without digits, n is 0.
 */
export interface HeaderCondition {
  readonly after: string
  readonly from?: number
  readonly to?: number
}

/** The result for one filter. */
export interface RowCount {
  readonly count: number
  /** Undefined without `minimumOf`, or if no row matches. */
  readonly minimum: Uint8Array | undefined
  /** In key order. Empty without `listedBytes`. */
  readonly rows: readonly {
    readonly key: Uint8Array
    readonly value: Uint8Array
    readonly version: Version
  }[]
}

/** For each range, the result of each of its filters. */
export type CountResult = readonly (readonly RowCount[])[]
