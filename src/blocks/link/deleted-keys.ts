import { concatBytes } from '../../foundation/bytes.ts'
import type { CallOptions, KeyValueStore, StoredRow } from '../../ports/key-value/key-value-store.ts'
import { tagPrefix } from '../../ports/key-value/link-tags.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { absent } from '../../ports/key-value/version.ts'
import { readPages } from '../core/rows/read-pages.ts'
import { keyspacePrefix } from '../keyspace/key-codec.ts'

/** Yields the tag rows whose key no longer exists, in batches that fit into a commit. */
export async function* tagsOfDeletedKeys(
  store: KeyValueStore,
  keyspace: string,
  call: CallOptions,
): AsyncIterable<StoredRow[]> {
  const prefix = tagPrefix(keyspace)
  for await (const tags of readPages(store, prefixRange(prefix), { ...call, limit: 100 })) {
    const keys = tags.map(({ key }) => concatBytes([keyspacePrefix(keyspace), key.subarray(prefix.length)]))
    // Comparisons find the missing keys without transferring any values.
    const comparisons = keys.map((key) => ({ key, version: absent }))
    const result = await store.commit({ comparisons, operations: [] }, call)
    const deleted = tags.filter((_, at) => result.committed || result.found[at] === absent)
    if (deleted.length > 0) yield deleted
  }
}
