import type { Version } from './version.ts'

/** The data of a store in a form that every engine can hold. `dure copy` moves it between engines. */
export type StoreRecord = SequenceRecord | RowRecord

export interface SequenceRecord {
  readonly kind: 'sequence'
  readonly key: Uint8Array
  /** The last sequence number that was assigned to an append under this key. */
  readonly last: number
}

export interface RowRecord {
  readonly kind: 'row'
  readonly key: Uint8Array
  readonly value: Uint8Array
  readonly version: Version
  /** The row's remaining time to live when the snapshot was taken; undefined if it does not expire. */
  readonly ttlMs: number | undefined
}

/** A consistent snapshot of a store's data for copying. It omits the rows that are attached to leases. */
export interface RecordSnapshot {
  /** An upper bound of every version and fencing token that the store has issued. */
  readonly counter: number
  /** Human-readable evidence that the store is still in use, such as live leases. */
  readonly activity: readonly string[]
  /** Descriptions of the data that the store holds but `records` omits, and that a copy therefore leaves behind. */
  readonly leftBehind: readonly string[]
  /** All sequences, then all rows, each in key order. Every call yields the same records. */
  records(): AsyncIterable<readonly StoreRecord[]>
}

export interface RecordSource {
  /** Takes a new snapshot of the store. The previous snapshot can no longer be read. */
  snapshot(): Promise<RecordSnapshot>
  close(): Promise<void>
}

/**
 * Describes the idempotency records that a copy of the store leaves behind, for `RecordSnapshot.leftBehind`. They are
 * not copied because each engine fingerprints requests in its own way, so no other engine could match them.
 */
export const idempotencyRecordsLeft = (count: number): string[] =>
  count === 0
    ? []
    : [`${count} stored responses to single writes with an idempotency key: a retry of one is applied again`]
