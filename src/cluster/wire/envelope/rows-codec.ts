import type { StoredRow } from '../../../ports/key-value/key-value-store.ts'
import type { RowExpiry } from '../../../ports/key-value/row-expiry.ts'
import type { Version } from '../../../ports/key-value/version.ts'
import type { ByteReader } from '../bytes/byte-reader.ts'
import type { ByteWriter } from '../bytes/byte-writer.ts'

export function writeRows(writer: ByteWriter, rows: readonly StoredRow[]): void {
  writer.varint(rows.length)
  for (const row of rows) {
    writer.bytes(row.key)
    writer.varint(row.version)
    writer.bytes(row.value)
  }
}

export function readRows(reader: ByteReader): StoredRow[] {
  const rows: StoredRow[] = []
  for (let left = reader.count(3); left > 0; left--) {
    const key = reader.bytes()
    const version = reader.varint() as Version
    rows.push({ key, value: reader.bytes(), version })
  }
  return rows
}

const EXPIRY_BYTES = 6
const LEASED = -1

/** In the response to a range request `withExpiry`, each value begins with its remaining TTL, `LEASED`, or 0. */
export function prependExpiry(value: Uint8Array, { ttlMs = 0, isLeased }: RowExpiry): Uint8Array {
  const bytes = Buffer.allocUnsafe(EXPIRY_BYTES + value.length)
  bytes.writeIntBE(isLeased ? LEASED : ttlMs, 0, EXPIRY_BYTES)
  bytes.set(value, EXPIRY_BYTES)
  return bytes
}

/** Reverses `prependExpiry`. */
export function splitExpiry({ key, value, version }: StoredRow): StoredRow {
  const ttlMs = Buffer.from(value.subarray(0, EXPIRY_BYTES)).readIntBE(0, EXPIRY_BYTES)
  const row = { key, value: value.subarray(EXPIRY_BYTES), version }
  if (ttlMs === LEASED) return { ...row, isLeased: true }
  return ttlMs === 0 ? row : { ...row, ttlMs }
}
