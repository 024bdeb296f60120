import { concatBytes, text, utf8 } from '../../foundation/bytes.ts'
import type { GroupId } from '../../foundation/ids.ts'

/**
 * Identifies a cross-partition transaction. One commit in its `home` partition decides whether it commits or aborts.
 */
export interface TransactionRef {
  /** The transaction's ID, which is unique and never reused. */
  readonly id: string
  readonly home: GroupId
  /**
   * The client's wall-clock time when the transaction started. Used only to resolve conflicts: of two transactions that
   * want the same key, the older one wins.
   */
  readonly startedMs: number
}

/**
 * A pending operation of a cross-partition transaction, which locks its key until the transaction commits or aborts.
 * Only keys outside the transaction's home partition, where the outcome is decided, need intents.
 */
export interface Intent extends TransactionRef {
  /**
   * The pending operation. `read` writes nothing, but locks the key because the transaction depends on its current
   * value.
   */
  readonly kind: 'put' | 'delete' | 'read'
  readonly ttlMs?: number | undefined
  /** The value to write if `kind` is `put`; otherwise empty. */
  readonly value: Uint8Array
}

/** The stored outcome of a cross-partition transaction. A transaction that has no such record is still undecided. */
export type TransactionRecord =
  { readonly state: 'aborted' } | { readonly state: 'committed'; readonly parts: readonly LockedKeys[] }

/** The keys that a transaction has locked in one partition (Raft group), as Latin-1 strings. */
export interface LockedKeys {
  readonly group: GroupId
  readonly keys: readonly string[]
}

const INTENT = utf8('+intent\0')
/**
 * The key prefix of read intents (read locks). They have their own prefix so that authorization can tell them from
 * write intents: taking a read lock needs only read permission.
 */
const READING = utf8('+reader\0')
const RECORD = '+transaction\0'
const LINE = 0x0a

/**
 * Returns the key of the row that stores a transaction's intent (pending operation and lock) on `key`. That row is in
 * the same partition as `key`.
 */
export const intentKey = (key: Uint8Array, kind: Intent['kind'] = 'put'): Uint8Array =>
  concatBytes([kind === 'read' ? READING : INTENT, key])

/** Given the key of an intent row, returns the user key that it locks. Returns undefined for any other row. */
export const keyOfIntent = (row: Uint8Array): Uint8Array | undefined =>
  after(INTENT, row) ?? after(READING, row)

/** Whether `row` is the key of a read intent (a transaction's read lock). The row's value is irrelevant. */
export const isReadIntentRow = (row: Uint8Array): boolean => after(READING, row) !== undefined

function after(beginning: Uint8Array, row: Uint8Array): Uint8Array | undefined {
  for (let i = 0; i < beginning.length; i++) if (row[i] !== beginning[i]) return undefined
  return row.subarray(beginning.length)
}

/** The key of a transaction's record in its home partition. */
export const recordKey = ({ id }: Pick<TransactionRef, 'id'>): Uint8Array => utf8(RECORD + id)

export const idOfRecord = (key: Uint8Array): string => text(key.subarray(RECORD.length))

export const isRecordKey = (key: Uint8Array): boolean =>
  key[0] === INTENT[0] && text(key.subarray(0, RECORD.length)) === RECORD

/**
 * The key of a flag row that pauses cross-partition transactions in a Raft group. Committing or aborting such a
 * transaction, and deleting its outcome record, all require this row to be absent. Snapshots taken while all groups are
 * paused therefore show each transaction entirely or not at all.
 */
export const pauseKey: Uint8Array = utf8('+pause\0decisions')

export const isPauseKey = (key: Uint8Array): boolean =>
  key[0] === INTENT[0] && key.length === pauseKey.length && Buffer.compare(key, pauseKey) === 0

/** Encodes an intent as one line of JSON followed by the raw value. */
export function encodeIntent({ value, ...head }: Intent): Uint8Array {
  return concatBytes([utf8(`${JSON.stringify(head)}\n`), value])
}

export function decodeIntent(row: Uint8Array, bytes: Uint8Array): Intent {
  const end = bytes.indexOf(LINE)
  const intent = {
    ...(JSON.parse(text(bytes.subarray(0, end))) as Omit<Intent, 'value'>),
    value: bytes.slice(end + 1),
  }
  return isReadIntentRow(row) ? { ...intent, kind: 'read' } : intent
}

export const encodeRecord = (record: TransactionRecord): Uint8Array => utf8(JSON.stringify(record))
export const decodeRecord = (bytes: Uint8Array): TransactionRecord =>
  JSON.parse(text(bytes)) as TransactionRecord
