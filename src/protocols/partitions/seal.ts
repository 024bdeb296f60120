import { equalBytes, text, utf8 } from '../../foundation/bytes.ts'
import type { NodeId } from '../../foundation/ids.ts'

/**
 * The key of the row that seals (freezes) a partition for a split. After the log entry that writes it, the partition
 * neither changes nor serves requests. The new partitions start from its state at exactly that entry.
 */
export const sealKey: Uint8Array = utf8('+sealed\0')

export const isSealKey = (key: Uint8Array): boolean => key[0] === sealKey[0] && equalBytes(key, sealKey)

/**
 * Encodes the value of the seal row, which freezes a partition for a split. The value lists the partition's Raft voters
 * at the time of sealing. Those nodes hold all the data, so the new partitions start on them, even if the partition map
 * has changed since.
 */
export const encodeSeal = (voters: readonly NodeId[]): Uint8Array => utf8(JSON.stringify(voters))
export const decodeSeal = (value: Uint8Array): readonly NodeId[] =>
  JSON.parse(text(value)) as readonly NodeId[]
