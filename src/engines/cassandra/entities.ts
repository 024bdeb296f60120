import { compareBytes, prefixEnd } from '../../foundation/bytes.ts'
import { isResourceName } from '../../foundation/resource-name.ts'
import type { KeyRange } from '../../ports/key-value/key-value-store.ts'

/** The first byte of the keys that queues, sagas and Dure's other building blocks use for their own rows. */
export const BLOCK_ROW = '+'.charCodeAt(0)

/**
 * Returns the partition key of `key` in a table with `partitionAt`: the key through its first separator, or all of it if
 * it has none. It includes the name of the keyspace, in which a separator does not count.
 */
export function entityOf(key: Uint8Array, separator: string): Buffer {
  const bytes = Buffer.from(key)
  return bytes.subarray(0, entityLength(bytes, separator))
}

/** The name of the Dure keyspace that a key, or the beginning of one, belongs to. */
export function keyspaceOf(key: Buffer): string | undefined {
  const name = key.toString('latin1', 0, Math.max(0, key.indexOf(0)))
  return isResourceName(name) ? name : undefined
}

function entityLength(key: Buffer, separator: string): number | undefined {
  const keyspace = keyspaceOf(key)
  const at = key.indexOf(separator, keyspace === undefined ? 0 : keyspace.length + 1)
  return at < 0 ? undefined : at + Buffer.byteLength(separator)
}

/**
 * Whether all keys that start with `prefix` have the same entity. A prefix that could still become the name of a keyspace
 * does not decide where the search for the separator starts.
 */
export const isEntityPrefix = (prefix: Buffer, separator: string): boolean =>
  entityLength(prefix, separator) !== undefined && !isResourceName(prefix.toString('latin1'))

/** Whether a range can have no rows: it has no keys, or only those of other blocks, which the store refuses to write. */
export function isAlwaysEmpty({ from, to }: KeyRange): boolean {
  if (to === undefined) return false
  const isOfBlocks = from[0] === BLOCK_ROW && compareBytes(to, Uint8Array.of(BLOCK_ROW + 1)) <= 0
  return isOfBlocks || compareBytes(from, to) >= 0
}

/** Returns the partition key that all keys of a range share, or undefined if they may have several. */
export function entityOfRange({ from, to }: KeyRange, separator: string): Buffer | undefined {
  const entity = entityOf(from, separator)
  const end = isEntityPrefix(entity, separator) ? prefixEnd(entity) : Uint8Array.of(...from, 0)
  const isWithin = end === undefined || (to !== undefined && compareBytes(to, end) <= 0)
  return from.length > 0 && isWithin ? entity : undefined
}
