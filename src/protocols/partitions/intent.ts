import { concatBytes, text, utf8 } from '../../foundation/bytes.ts'
import type { GroupId } from '../../foundation/ids.ts'

/** A transaction across partitions. It is decided by a commit in its home partition. */
export interface TransactionRef {
  /** Unique; never reused. */
  readonly id: string
  readonly home: GroupId
  /**
   * The client's wall time. Used only to resolve conflicts: of two transactions that want the same key, the older one
   * wins.
   */
  readonly startedMs: number
}

/**
 * A transaction's pending operation on a key outside its home partition. It locks the key until the transaction is
 * decided.
 */
export interface Intent extends TransactionRef {
  /** `read`: the transaction depends on the key's current value. */
  readonly kind: 'put' | 'delete' | 'read'
  readonly ttlMs?: number | undefined
  /** Empty unless it is a put. */
  readonly value: Uint8Array
}

/** The outcome of a transaction. Without a record, it is undecided. */
export type TransactionRecord =
  | { readonly state: 'aborted' }
  | { readonly state: 'committed'; readonly parts: readonly LockedKeys[] }

/** The keys that a transaction has locked in one group, as Latin-1 strings. */
export interface LockedKeys {
  readonly group: GroupId
  readonly keys: readonly string[]
}

const INTENT = utf8('+intent\0')
/** Read intents have their own prefix, because they require only permission to read the key. */
const READING = utf8('+reader\0')
const RECORD = '+transaction\0'
const LINE = 0x0a

/** The row that holds the intent on a key. It is stored in the key's partition. */
export const intentKey = (key: Uint8Array, kind: Intent['kind'] = 'put'): Uint8Array =>
  concatBytes([kind === 'read' ? READING : INTENT, key])

/** The key that an intent is on; undefined for any other row. */
export const keyOfIntent = (row: Uint8Array): Uint8Array | undefined =>
  after(INTENT, row) ?? after(READING, row)

/** Whether a row is a read intent. The key decides that, regardless of the row's value. */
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
 * While this row exists in a group, no cross-partition transaction is decided there and no record is deleted; every
 * decision compares it. Snapshots of all groups taken meanwhile therefore show each such transaction entirely or not at
 * all.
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
