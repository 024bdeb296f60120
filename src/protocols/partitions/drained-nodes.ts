import { text, utf8 } from '../../foundation/bytes.ts'
import type { NodeId } from '../../foundation/ids.ts'

/**
 * The key of the row that lists the drained nodes, most recent first. It shares the key prefix of the partition maps,
 * with a suffix that is not a valid keyspace name.
 */
export const drainedKey: Uint8Array = utf8('+partitions\0+drained')

export const encodeDrained = (nodes: readonly NodeId[]): Uint8Array => utf8(JSON.stringify(nodes))

export const decodeDrained = (value: Uint8Array | undefined): readonly NodeId[] =>
  (value && text(value).match(/\d+/g))?.map((node) => Number(node) as NodeId) ?? []
