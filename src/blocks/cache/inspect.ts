import type { KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { listNames } from '../core/rows/list-names.ts'
import { decodeSizeRow, rowsOf } from './cache-rows.ts'

export interface CacheSize {
  readonly entries: number
  /** The size of the keys and values, as it counts toward `sizeBytesMax`. */
  readonly sizeBytes: number
  /** True if the cache has more entries than were counted. */
  readonly isLowerBound: boolean
}

/** The names of the caches that have values, tags or running computations. */
export const cacheNames = (
  store: KeyValueStore,
  options: ReadOptions,
  after?: string,
): AsyncGenerator<string> => listNames(store, '+cache\0', options, after)

/** Counts up to `limit` entries of a cache, without reading their values. */
export async function measureCache(
  store: KeyValueStore,
  cache: string,
  { limit, ...options }: ReadOptions & { readonly limit: number },
): Promise<CacheSize> {
  let entries = 0
  let sizeBytes = 0
  for await (const row of store.range(rowsOf(cache, 'size'), { ...options, limit: limit + 1 })) {
    if (entries === limit) return { entries, sizeBytes, isLowerBound: true }
    entries++
    sizeBytes += decodeSizeRow(cache, row).sizeBytes
  }
  return { entries, sizeBytes, isLowerBound: false }
}
