import type { NotInferred } from '../../foundation/not-inferred.ts'
import type { Claim } from '../core/claim/claim.ts'
import type { Entry, Keyspace } from '../keyspace/keyspace.ts'
import type { ListedEntry } from '../keyspace/list-options.ts'

// Each participant declares its own method of this interface, beside its class: `add` (queue), `publish` (topic) and `start` (saga).
/**
 * The argument of a transaction's function. Reads see the store and the earlier writes of this transaction. Writes are buffered, and commit
 * atomically after the function returns. A read may be stale: the commit detects that, and the function runs again.
 */
export interface Tx {
  get<Value>(keyspace: Keyspace<Value>, key: string): Promise<Entry<Value>>
  /** Several keys, as they were at one moment. */
  get<Value, const Keys extends readonly string[]>(
    keyspace: Keyspace<Value>,
    keys: Keys,
  ): Promise<{ readonly [Index in keyof Keys]: Entry<Value> }>
  /** All entries of a part of the keyspace, in order. The transaction fails when one comes, changes or goes before it commits. */
  list<Value>(keyspace: Keyspace<Value>, part?: KeyspacePart): Promise<readonly ListedEntry<Value>[]>
  put<Value>(keyspace: Keyspace<Value>, key: string, value: NotInferred<Value>, options?: TxPutOptions): void
  delete<Value>(keyspace: Keyspace<Value>, key: string): void
  /**
   * Marks an event or a job as done, in the very commit that writes: both happen, or none. Nothing is written when another process has it by
   * now (`lease-lost`).
   */
  confirm(done: Claim): void
}

export interface TxPutOptions {
  /** The entry is gone after this. */
  readonly ttlMs?: number | undefined
}

/** Of a keyspace: all of it when nothing is said. */
export interface KeyspacePart {
  /** Keys that begin with this. */
  readonly prefix?: string | undefined
  readonly from?: string | undefined
  /** Not included. */
  readonly to?: string | undefined
}
