import type { StoredRow } from '../../../ports/key-value/key-value-store.ts'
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
