import { text, utf8 } from '../../../../foundation/bytes.ts'
import { checksum } from '../../../../foundation/checksum.ts'
import { DureError } from '../../../../foundation/errors.ts'
import { REPLACE_NODE } from '../../identity/replace-node.ts'
import type { TablePosition } from '../table.ts'

/** A table's metadata in LMDB, written in the same transaction as its rows. */
export interface TableMeta {
  readonly position: TablePosition
  /**
   * The generation number in the key prefix of the table's current rows. Installing a snapshot switches to a new one.
   */
  readonly generation: number
  /** The next unused generation number. Each snapshot that is received stores its rows under a new generation. */
  readonly nextGeneration: number
  /**
   * The generations (numbered sets of rows) still to be deleted: those that a snapshot replaced, and those left by
   * unfinished snapshot transfers.
   */
  readonly garbage: readonly number[]
}

export function encodeMeta(meta: TableMeta): Uint8Array {
  const json = JSON.stringify(meta)
  return utf8(`${checksum(utf8(json)).toString(16).padStart(8, '0')}${json}`)
}

export function decodeMeta(bytes: Uint8Array): TableMeta {
  const found = text(bytes.subarray(0, 8))
  const json = bytes.subarray(8)
  if (found !== checksum(json).toString(16).padStart(8, '0')) {
    throw new DureError(
      'corrupt',
      `the stored position of a table does not match its checksum: the table must be rebuilt from its peers. Stop this node, and ${REPLACE_NODE}`,
    )
  }
  return JSON.parse(text(json)) as TableMeta
}
