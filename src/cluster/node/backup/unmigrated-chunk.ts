import { equalBytes } from '../../../foundation/bytes.ts'
import { decodeChunk, encodeChunk } from '../../storage/table/chunk-codec.ts'
import { STORE_FORMAT_VERSION } from '../../wire/protocol-version.ts'
import { decodeVersionRow, versionRow, versionRowKey } from '../state-machine/version-row.ts'

/**
 * Prepares a group's chunk for the backup of a store that has no format number yet. That backup is the way back from the
 * migration, so it records the protocol version before format numbers, which describes the same rows.
 */
export function unmigratedChunk(chunk: Uint8Array): Uint8Array {
  const rows = decodeChunk(chunk)
  const at = rows.findIndex(({ key }) => equalBytes(key, versionRowKey))
  if (at === -1) return chunk
  const protocol = Math.min(decodeVersionRow(rows[at]!.value).protocol, STORE_FORMAT_VERSION - 1)
  return encodeChunk(rows.with(at, versionRow({ protocol })))
}
