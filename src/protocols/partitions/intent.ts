import { concatBytes, text, utf8 } from '../../foundation/bytes.ts'
import type { GroupId } from '../../foundation/ids.ts'

/** A transaction over several partitions. The commit that decides it is made in its home. */
export interface TransactionRef {
  /** Never given twice. */
  readonly id: string
  readonly home: GroupId
  /** By the wall of its client. Of two that want the same key the older one wins; nothing else depends on it. */
  readonly startedMs: number
}

/** What a transaction is about to do with a key that does not lie in its home. Until it is decided nobody else may change the key. */
export interface Intent extends TransactionRef {
  /** `read`: the transaction depends on what is there. */
  readonly kind: 'put' | 'delete' | 'read'
  readonly ttlMs?: number | undefined
  /** Empty unless it is a put. */
  readonly value: Uint8Array
}

/** How a transaction ended. While there is none it is not decided. */
export type TransactionRecord =
  | { readonly state: 'aborted' }
  | { readonly state: 'committed'; readonly parts: readonly LockedKeys[] }

/** The keys that a transaction holds in one group, as texts whose characters are bytes. */
export interface LockedKeys {
  readonly group: GroupId
  readonly keys: readonly string[]
}

const INTENT = utf8('+intent\0')
/** Whoever may read a key may hold it so. */
const READING = utf8('+reader\0')
const RECORD = '+transaction\0'
const LINE = 0x0a

/** The row that holds the intent on a key. It lies where the key does. */
export const intentKey = (key: Uint8Array, kind: Intent['kind'] = 'put'): Uint8Array =>
  concatBytes([kind === 'read' ? READING : INTENT, key])

/** The key that an intent is on; undefined for any other row. */
export const keyOfIntent = (row: Uint8Array): Uint8Array | undefined =>
  after(INTENT, row) ?? after(READING, row)

/** Whether a row is an intent that changes nothing, whatever stands in it. */
export const isReadIntentRow = (row: Uint8Array): boolean => after(READING, row) !== undefined

function after(beginning: Uint8Array, row: Uint8Array): Uint8Array | undefined {
  for (let i = 0; i < beginning.length; i++) if (row[i] !== beginning[i]) return undefined
  return row.subarray(beginning.length)
}

/** The row of a transaction's end, in its home. */
export const recordKey = ({ id }: Pick<TransactionRef, 'id'>): Uint8Array => utf8(RECORD + id)

export const idOfRecord = (key: Uint8Array): string => text(key.subarray(RECORD.length))

export const isRecordKey = (key: Uint8Array): boolean =>
  key[0] === INTENT[0] && text(key.subarray(0, RECORD.length)) === RECORD

/**
 * While this row is in a group, no transaction over several groups is decided there, and no record of one goes. Every decision compares it.
 * So snapshots of all groups that are taken meanwhile show each such transaction whole, or not at all.
 */
export const pauseKey: Uint8Array = utf8('+pause\0decisions')

export const isPauseKey = (key: Uint8Array): boolean =>
  key[0] === INTENT[0] && key.length === pauseKey.length && Buffer.compare(key, pauseKey) === 0

/** Everything but the value stands in the first line. */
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
