import { assert } from '../../../foundation/assert.ts'
import { bytesFrom } from '../../../foundation/bytes.ts'
import { type LeaseId, leaseId } from '../../../foundation/ids.ts'
import type { StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { type Version, versionFromNumber } from '../../../ports/key-value/version.ts'
import type { Row } from '../../storage/table/table.ts'

/**
 * The key prefixes ("spaces") of the state machine's table. The first byte of a row's key identifies the kind of row,
 * so the whole state is one ordered set of rows and fits in one snapshot.
 */
export const space = {
  /** Key prefix of the single row that stores the log time (the replicated clock that log entries advance). */
  time: 0x00,
  session: 0x01,
  idempotency: 0x02,
  idempotencyExpiry: 0x03,
  lease: 0x04,
  /** Key prefix of the index of the keys attached to each lease, ordered by lease and key. */
  leaseKey: 0x05,
  /** Key prefix of the index of the keys with a TTL, ordered by expiry time and key. */
  expiry: 0x06,
  /** Key prefix of the change feed's blocks, ordered by log index. */
  change: 0x07,
  /** Key prefix of the single row that stores the log index at which the change feed begins. */
  changeStart: 0x08,
  /** Key prefix of the member records: the members' addresses, and the ids of removed members. */
  member: 0x09,
  /** Key prefix of the single row that stores the protocol version and the store's format; see `version-row.ts`. */
  protocol: 0x0a,
  /** Key prefixes of the records of refused requests with an idempotency key, and of their index by expiry time. */
  refusal: 0x0b,
  refusalExpiry: 0x0c,
  /** Key prefix of the rows that store the last number that each sequence assigned to an append. */
  sequence: 0x0d,
  /** Key prefix of the rows that record when a partition ended each lease. Used only in partitions. */
  endedLease: 0x0e,
  /** Key prefix of the single row that relates log time to the leader's wall clock. Used only by clusters with links. */
  wallClock: 0x0f,
  /** Key prefix of user rows. It is the highest prefix, so that a scan to the last user key needs no upper bound. */
  user: 0x10,
} as const

/** The first table key after all user keys. */
export const userSpaceEnd: Uint8Array = new Uint8Array([space.user + 1])

/** The offset of the user key in a lease or expiry index row, where it follows a lease id or a time. */
export const INDEXED_KEY_AT = 9

const VERSION_BYTES = 8
/**
 * Flag in the first byte of a row's version: if set, a lease or expiry time is stored between the version and the
 * value. It uses the sign bit, which is free because versions are positive.
 */
const ATTACHED = 0x80
const ATTACHED_BYTES = VERSION_BYTES + 1 + 8
const BY_LEASE = 1
const BY_TIME = 2

/** The lease or expiry time that removes a value automatically. */
export type Attachment =
  | { readonly kind: 'lease'; readonly lease: LeaseId }
  /** The value expires once log time (the replicated clock that log entries advance) exceeds this. */
  | { readonly kind: 'expiry'; readonly expiresAtMs: number }

/** Converts a user's key to the key of its row in the table. */
export function userRowKey(key: Uint8Array): Uint8Array {
  const rowKey = Buffer.allocUnsafe(key.length + 1)
  rowKey[0] = space.user
  rowKey.set(key, 1)
  return rowKey
}

/**
 * Encodes the row of a user key. Layout: the version (8 bytes, big-endian double, negated if the key has a lease or
 * TTL), then any such attachment (1 byte for its kind, 8 for the lease ID or expiry time), then the value. The value is
 * copied once, so that the row does not keep a network buffer alive.
 */
export function userRowValue(
  version: Version,
  value: Uint8Array,
  attachment: Attachment | undefined,
): Uint8Array {
  if (attachment !== undefined) return attachedRowValue(version, value, attachment)
  const row = Buffer.allocUnsafe(VERSION_BYTES + value.length)
  row.writeDoubleBE(version, 0)
  row.set(value, VERSION_BYTES)
  return row
}

function attachedRowValue(version: Version, value: Uint8Array, attachment: Attachment): Uint8Array {
  const row = Buffer.allocUnsafe(ATTACHED_BYTES + value.length)
  row.writeDoubleBE(-version, 0)
  if (attachment.kind === 'lease') {
    row[VERSION_BYTES] = BY_LEASE
    row.writeDoubleBE(attachment.lease, VERSION_BYTES + 1)
  } else {
    row[VERSION_BYTES] = BY_TIME
    row.writeDoubleBE(attachment.expiresAtMs, VERSION_BYTES + 1)
  }
  row.set(value, ATTACHED_BYTES)
  return row
}

export function rowVersion(row: Uint8Array): Version {
  return versionFromNumber(Math.abs(numberAt(row, 0)))
}

/** The number of leading bytes of a row that `rowAttachment` reads. */
export const ROW_HEAD_BYTES = ATTACHED_BYTES

export function rowAttachment(row: Uint8Array): Attachment | undefined {
  if (row[0]! < ATTACHED) return undefined
  const number = numberAt(row, VERSION_BYTES + 1)
  if (row[VERSION_BYTES] === BY_LEASE) return { kind: 'lease', lease: leaseId(number) }
  return { kind: 'expiry', expiresAtMs: number }
}

export const rowContent = (row: Uint8Array): Uint8Array =>
  bytesFrom(row, row[0]! < ATTACHED ? VERSION_BYTES : ATTACHED_BYTES)

/** Converts a table row to the port's `StoredRow`. */
export function storedRow(row: Row): StoredRow {
  return { key: bytesFrom(row.key, 1), value: rowContent(row.value), version: rowVersion(row.value) }
}

/**
 * Builds the key of an internal row from its prefix `inSpace`, a number and optional bytes. Keys sort in that order.
 */
export function systemRowKey(inSpace: number, number: number, bytes?: Uint8Array): Uint8Array {
  const rowKey = new Uint8Array(9 + (bytes?.length ?? 0))
  rowKey[0] = inSpace
  // The big-endian bytes of positive doubles sort in numeric order.
  putNumber(rowKey, 1, number)
  if (bytes !== undefined) rowKey.set(bytes, 9)
  return rowKey
}

/**
 * A shared scratch buffer for encoding and decoding numbers. Creating a `DataView` on a small row would make V8 move
 * its bytes off the heap, which costs more than the row itself (see `IN_HEAP_BYTES_MAX`).
 */
const numberBytes = new Uint8Array(8)
const numberView = new DataView(numberBytes.buffer)

export function numberAt(row: Uint8Array, at: number): number {
  assert(at + numberBytes.length <= row.length, 'a row holds the numbers of its head')
  for (let i = 0; i < numberBytes.length; i++) numberBytes[i] = row[at + i]!
  return numberView.getFloat64(0)
}

export function putNumber(row: Uint8Array, at: number, number: number): void {
  numberView.setFloat64(0, number)
  row.set(numberBytes, at)
}

export const viewOf = (bytes: Uint8Array): DataView =>
  new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
