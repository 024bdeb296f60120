import { BLOB_KEYSPACE_PREFIX, blobStoreOf } from '../../ports/key-value/blob-keys.ts'
import type { CallOptions, KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { listNames } from '../core/rows/list-names.ts'
import { createdKeyspaces } from '../keyspace/create-keyspace.ts'

/** Lists the blob stores that have rows or their own replicas, by name. */
export async function listBlobStores(store: KeyValueStore, options?: CallOptions): Promise<string[]> {
  const created = [...(await createdKeyspaces(store, options)).keys()]
  const names = new Set(created.flatMap((keyspace) => blobStoreOf(keyspace) ?? []))
  for await (const name of listNames(store, BLOB_KEYSPACE_PREFIX, options)) names.add(name)
  return [...names].sort()
}
