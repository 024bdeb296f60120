import type { Comparison } from './comparison.ts'
import type { Version } from './version.ts'

/** The argument of `KeyValueStore.claim`. */
export interface ClaimRequest {
  /** If one of them fails, nothing is moved. At most `limits.claimComparisonsMax`. */
  readonly comparisons?: readonly Comparison[]
  /** Applied in order, in one commit. Together they have at most `limits.commitOperationsMax` sources. */
  readonly selections: readonly Selection[]
  /** Written in front of the value of each moved row, to identify its owner. At most `limits.claimLabelBytesMax` bytes. */
  readonly label: Uint8Array
  /** A row is left in place if its value contains these bytes before its first newline. */
  readonly skipMarker?: Uint8Array | undefined
}

/** Selects the first `limit` rows of its sources: those of the first source in key order, then those of the second, and so on. */
export interface Selection {
  readonly sources: readonly ClaimSource[]
  /** The maximum number of rows, at least 1. The limits of one request add up to at most `limits.claimRowsMax`. */
  readonly limit: number
}

/**
 * The rows with the key `prefix + suffix`, where `from` <= suffix < `to`. Each selected row moves to `into + suffix`,
 * replaces any row with that key, and loses its lease or time to live.
 *
 * The sources of a request must not overlap. Any two different `prefix` or `into` values must not begin with one another,
 * no `into` may equal a `prefix`, and sources have the same `into` only if they have the same `prefix`. So a request
 * writes no key twice.
 */
export interface ClaimSource {
  readonly prefix: Uint8Array
  readonly from: Uint8Array
  /** By default the source extends to the end of the prefix. */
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
   * False only if the selection has left no row that it could have moved. A store may move fewer rows than `limit`, but
   * a request moves at least one if there is one.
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
