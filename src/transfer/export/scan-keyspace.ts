import { keyspaceEnd, keyspacePrefix } from '../../blocks/keyspace/key-codec.ts'
import type { KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { scanRange } from '../../ports/key-value/scan-range.ts'
import type { Entry } from '../formats/entry-line.ts'

export interface Scan extends ReadOptions {
  readonly keyspace: string
}

/** Limits of one batch of entries. */
const BATCH_ROWS_MAX = 256
const BATCH_BYTES_MAX = 1 << 20

/** Yields all entries of a keyspace in batches, in key order if the store has one. */
export async function* scanKeyspace(
  store: KeyValueStore,
  { keyspace, ...options }: Scan,
): AsyncGenerator<readonly Entry[]> {
  const from = keyspacePrefix(keyspace)
  let rows: Entry[] = []
  let sizeBytes = 0
  for await (const row of scanRange(
    store,
    { from, to: keyspaceEnd(keyspace) },
    { ...options, withExpiry: true },
  )) {
    sizeBytes += row.value.length
    // An entry lists only the siblings other than its value.
    rows.push({ ...row, key: row.key.subarray(from.length), siblings: row.siblings?.slice(1) })
    if (rows.length < BATCH_ROWS_MAX && sizeBytes < BATCH_BYTES_MAX) continue
    yield rows
    rows = []
    sizeBytes = 0
  }
  yield rows
}
