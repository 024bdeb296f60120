import { compareBytes } from '../../foundation/bytes.ts'
import type { KeyValueStore, StoredRow } from '../../ports/key-value/key-value-store.ts'
import { keyAfter, keyToText } from './key-text.ts'

/** A row without its value. */
export type RowHead = Pick<StoredRow, 'version' | 'ttlMs'>

/**
 * Reads the versions and TTLs of distinct keys, and none of their values. Keys that are adjacent in the store share a
 * request. The result has the order of `keys`, and undefined for a missing key.
 */
export async function readHeads(
  store: Pick<KeyValueStore, 'range'>,
  keys: readonly Uint8Array[],
): Promise<(RowHead | undefined)[]> {
  const heads = new Map<string, RowHead>()
  for (let left = keys.toSorted(compareBytes); left.length > 0;) {
    const range = { from: left[0]!, to: keyAfter(left.at(-1)!) }
    const limit = left.length
    const page: Uint8Array[] = []
    for await (const { key, version, ttlMs } of store.range(range, {
      limit,
      valueBytesMax: 0,
      withExpiry: true,
    })) {
      heads.set(keyToText(key), { version, ttlMs })
      page.push(key)
    }
    left = page.length < limit ? [] : left.filter((key) => compareBytes(key, page.at(-1)!) > 0)
  }
  return keys.map((key) => heads.get(keyToText(key)))
}
