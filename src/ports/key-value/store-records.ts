import type { Version } from './version.ts'

/** The data of a store in a form that every engine can hold. `dure copy` moves it between engines. */
export type StoreRecord = SequenceRecord | RowRecord

export interface SequenceRecord {
  readonly kind: 'sequence'
  readonly key: Uint8Array
  /** The last number that an append was given. */
  readonly last: number
}

export interface RowRecord {
  readonly kind: 'row'
  readonly key: Uint8Array
  readonly value: Uint8Array
  readonly version: Version
  /** The time that was left when the snapshot was taken. */
  readonly ttlMs: number | undefined
}

/** A store at one moment, without the rows on leases. */
export interface RecordSnapshot {
  /** An upper bound of every version and fencing token that the store has issued. */
  readonly counter: number
  /** Describes the signs of running programs, such as live leases. */
  readonly activity: readonly string[]
  /** Describes what the store holds besides its records. */
  readonly leftBehind: readonly string[]
  /** All sequences, then all rows, each in key order. Every call yields the same records. */
  records(): AsyncIterable<readonly StoreRecord[]>
}

export interface RecordSource {
  /** Ends the previous snapshot. */
  snapshot(): Promise<RecordSnapshot>
  close(): Promise<void>
}

/**
 * The `leftBehind` entry for idempotency records. They are not copied because each engine fingerprints requests in its
 * own way, so no other engine could match them.
 */
export const idempotencyRecordsLeft = (count: number): string[] =>
  count === 0
    ? []
    : [`${count} stored responses to single writes with an idempotency key: a retry of one is applied again`]
