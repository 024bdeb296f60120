import type { Stored } from '../../ports/key-value/key-value-store.ts'
import type { Version } from '../../ports/key-value/version.ts'

/**
 * The result of a read. A missing key also has a `version`; pass it as `ifVersion` to write only if the key still does
 * not exist.
 */
export type Entry<Value> =
  | {
      readonly exists: true
      readonly value: Value
      readonly version: Version
      /**
       * All concurrently written values, in a keyspace that keeps siblings. `value` is one of them. A put with this
       * entry as `replaces` resolves the conflict.
       */
      readonly siblings?: readonly Value[]
      /**
       * The causal context of this read, in a keyspace that keeps siblings (concurrently written values). To overwrite
       * the values that were read, pass this entry to the next put as `replaces`.
       */
      readonly context?: string
    }
  | {
      readonly exists: false
      readonly value: undefined
      readonly version: Version
      readonly context?: string
    }

export async function decodeEntry<Value>(
  stored: Stored,
  decode: (bytes: Uint8Array) => Value | Promise<Value>,
): Promise<Entry<Value>> {
  if (!stored.exists) return stored
  const { siblings, ...rest } = stored
  const entry = { ...rest, value: await decode(stored.value) }
  return siblings === undefined ? entry : { ...entry, siblings: await Promise.all(siblings.map(decode)) }
}
