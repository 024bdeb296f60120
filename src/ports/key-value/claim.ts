import type { Comparison } from './comparison.ts'
import type { Version } from './version.ts'

/** The argument of `KeyValueStore.claim`. */
export interface ClaimRequest {
  /**
   * Version conditions on keys other than the claimed rows, at most `limits.claimComparisonsMax`. If a condition fails,
   * no row is moved.
   */
  readonly comparisons?: readonly Comparison[]
  /**
   * The sets of rows to move. They are applied in order, in one commit, and may have at most
   * `limits.commitOperationsMax` sources in total.
   */
  readonly selections: readonly Selection[]
  /** Written in front of the value of each moved row, to identify its owner. At most `limits.claimLabelBytesMax` bytes. */
  readonly label: Uint8Array
  /** The claim skips any row whose value contains these bytes in its first line. */
  readonly skipMarker?: Uint8Array | undefined
}

/**
 * One set of rows for a claim to move. Up to `limit` rows are taken from `sources`, one source after another, each in
 * key order.
 */
export interface Selection {
  readonly sources: readonly ClaimSource[]
  /** The maximum number of rows, at least 1. The limits of one request add up to at most `limits.claimRowsMax`. */
  readonly limit: number
}

/**
 * A key range that a claim takes rows from: the rows with the key `prefix + suffix`, where `from` <= suffix < `to`.
 * Each selected row moves to `into + suffix`, replaces any row with that key, and loses its lease or time to live.
 *
 * Four rules ensure that a request writes no key twice. Its source ranges must not overlap. No `prefix` or `into` may
 * be the start of a longer `prefix` or `into`. No `into` may equal a `prefix`. Two sources may share an `into` only if
 * they also share their `prefix`.
 */
export interface ClaimSource {
  readonly prefix: Uint8Array
  readonly from: Uint8Array
  /** The exclusive upper bound of the key suffix. By default the suffix has no upper bound. */
  readonly to?: Uint8Array | undefined
  readonly into: Uint8Array
}

/** A moved row, with the key and the value that it had before. */
export interface ClaimedRow {
  readonly key: Uint8Array
  readonly value: Uint8Array
}

export interface Selected {
  readonly rows: readonly ClaimedRow[]
  /**
   * Whether claimable rows may remain in the selection's ranges; false means that none do. A store may move fewer rows
   * than `limit`, but a request always moves at least one row if any is claimable.
   */
  readonly mayHaveMore: boolean
}

export type ClaimResult =
  | {
      readonly committed: true
      /** The version of the moved rows at their new keys. It has no meaning if no row was moved. */
      readonly version: Version
      /** One element for each selection. */
      readonly selected: readonly Selected[]
    }
  /** A comparison failed. `found` has the current version of each compared key, in the order of the comparisons. */
  | { readonly committed: false; readonly found: readonly Version[] }
