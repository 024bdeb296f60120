import { INDEX_KEYSPACE } from '../../ports/key-value/change-marks.ts'
import type { CallOptions, KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { listNames } from '../core/rows/list-names.ts'
import { progressOf } from './indexes/build.ts'
import { decodeIndexes, type StoredIndex } from './indexes/catalog.ts'
import { IndexLayout } from './indexes/index-layout.ts'

export interface ListedIndex extends StoredIndex {
  readonly keyspace: string
  /** The number of rows scanned so far. Set only while the index is being built. */
  readonly scannedRows?: number
}

/** Lists the stored indexes of one keyspace, or of all. It needs no declarations, and writes nothing. */
export async function listIndexes(
  store: KeyValueStore,
  only: string | undefined,
  options: CallOptions,
): Promise<ListedIndex[]> {
  const listed: ListedIndex[] = []
  for await (const keyspace of only === undefined
    ? listNames(store, `${INDEX_KEYSPACE}\0`, options)
    : [only]) {
    const layout = new IndexLayout(keyspace)
    for (const index of decodeIndexes(await store.get(layout.definitions, options))) {
      const progress = index.state === 'building' && (await store.get(layout.progress(index.name), options))
      listed.push({ keyspace, ...index, ...(progress && { scannedRows: progressOf(progress).rows }) })
    }
  }
  return listed
}
