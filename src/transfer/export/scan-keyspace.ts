import { keyspaceEnd, keyspacePrefix } from '../../blocks/keyspace/key-codec.ts'
import type { KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { scanRange } from '../../ports/key-value/scan-range.ts'
import type { Entry } from '../formats/entry-line.ts'

export interface Scan extends ReadOptions {
  readonly keyspace: string
  readonly hasSiblings: boolean
}

/** Limits of one batch of entries. */
const BATCH_ROWS_MAX = 256
const BATCH_BYTES_MAX = 1 << 20

/** Yields all entries of a keyspace in batches, in key order if the store has one. */
export async function* scanKeyspace(
  store: KeyValueStore,
  { keyspace, hasSiblings, read, ...options }: Scan,
): AsyncGenerator<readonly Entry[]> {
  const from = keyspacePrefix(keyspace)
  const complete = async (rows: readonly Entry[]): Promise<Entry[]> => {
    const entries = hasSiblings ? await withSiblings(store, rows, { ...options, read }) : rows
    return entries.map((entry) => ({ ...entry, key: entry.key.subarray(from.length) }))
  }
  let rows: Entry[] = []
  let sizeBytes = 0
  for await (const row of scanRange(
    store,
    { from, to: keyspaceEnd(keyspace) },
    { ...options, withExpiry: true },
  )) {
    sizeBytes += row.value.length
    if (rows.push(row) < BATCH_ROWS_MAX && sizeBytes < BATCH_BYTES_MAX) continue
    yield await complete(rows)
    rows = []
    sizeBytes = 0
  }
  yield await complete(rows)
}

/**
 * Adds each key's siblings (concurrent values) to the rows of a range read. A range read returns only one value per
 * key, so each key is read again with `get`.
 */
async function withSiblings(
  store: KeyValueStore,
  rows: readonly Entry[],
  options: ReadOptions,
): Promise<Entry[]> {
  const read = async (row: Entry): Promise<Entry> => {
    const stored = await store.get(row.key, options)
    // The key was deleted after the range read, or the responding replicas lack it. Keep the value from the range read.
    if (!stored.exists) return row
    const [value = stored.value, ...others] = stored.siblings ?? []
    return { key: row.key, value, siblings: others.length === 0 ? undefined : others }
  }
  return Promise.all(rows.map(read))
}
