import { concatBytes } from '../../../foundation/bytes.ts'
import { type GroupId, groupId } from '../../../foundation/ids.ts'
import type { Row } from '../table/table.ts'
import { decodeChunk, encodeChunk } from './chunk-codec.ts'

/** No row of a table begins so. */
const PARTITION = 0xff
const PREFIX_BYTES = 5

/** The rows of a partition as they lie in a backup: behind those of the first group, by the id of the partition. */
export function chunkOfPartition(id: GroupId, chunk: Uint8Array): Uint8Array {
  const prefix = new Uint8Array(PREFIX_BYTES)
  prefix[0] = PARTITION
  new DataView(prefix.buffer).setUint32(1, id)
  return encodeChunk(decodeChunk(chunk).map(({ key, value }) => ({ key: concatBytes([prefix, key]), value })))
}

/** Whose row of a backup it is, and as it was in its table. */
export function rowOfGroup(row: Row): { readonly group: GroupId; readonly row: Row } {
  const { key, value } = row
  if (key[0] !== PARTITION || key.length < PREFIX_BYTES) return { group: groupId(0), row }
  const group = groupId(new DataView(key.buffer, key.byteOffset, key.length).getUint32(1))
  return { group, row: { key: key.subarray(PREFIX_BYTES), value } }
}
