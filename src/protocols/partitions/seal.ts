import { equalBytes, text, utf8 } from '../../foundation/bytes.ts'
import type { NodeId } from '../../foundation/ids.ts'

/**
 * The row that seals a partition. After the entry that writes it, the partition neither changes nor serves requests.
 * Its successors start from exactly that entry.
 */
export const sealKey: Uint8Array = utf8('+sealed\0')

export const isSealKey = (key: Uint8Array): boolean => key[0] === sealKey[0] && equalBytes(key, sealKey)

/**
 * The seal's value: the partition's voters at that entry. They hold all its data, so the successors start on them,
 * whatever the map says by then.
 */
export const encodeSeal = (voters: readonly NodeId[]): Uint8Array => utf8(JSON.stringify(voters))
export const decodeSeal = (value: Uint8Array): readonly NodeId[] =>
  JSON.parse(text(value)) as readonly NodeId[]
