import { text } from '../../foundation/bytes.ts'
import { checkResourceName } from '../../foundation/resource-name.ts'
import type { CallOptions, KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { readPages } from '../core/rows/read-pages.ts'
import { deleteClaim, deleteEntry, rowKey, rowName, rowsOf, storedName } from './cache-rows.ts'
import { inGroups } from './cache-tags.ts'
import { storedTags } from './entry-options.ts'

export const DELETES_PER_COMMIT = 50

/** Deletes a value, and fences off its running computation. Returns whether there was a value. */
export async function deleteCached(
  store: KeyValueStore,
  cache: string,
  key: string,
  call?: CallOptions,
): Promise<boolean> {
  checkResourceName('cache', cache)
  const stored = storedName('key', key)
  const result = await store.commit(
    { operations: [...deleteEntry(cache, stored), deleteClaim(cache, stored)] },
    call,
  )
  return result.committed && result.existed[0]!
}

/** Invalidates the values and running computations that have any of these tags. */
export async function invalidateTags(
  store: KeyValueStore,
  cache: string,
  tags: readonly string[],
  call?: CallOptions,
): Promise<void> {
  checkResourceName('cache', cache)
  for (const group of inGroups(storedTags(tags)))
    await store.commit(
      { operations: group.map((tag) => ({ kind: 'delete', key: rowKey(cache, 'tag', tag) })) },
      call,
    )
}

/** Deletes all values and tags, and fences off all running computations. Returns the number of values. */
export async function clearCache(store: KeyValueStore, cache: string, call?: CallOptions): Promise<number> {
  checkResourceName('cache', cache)
  const scan = { ...call, limit: DELETES_PER_COMMIT, valueBytesMax: 0 }
  // Claims go first: an earlier computation then either cannot commit, or has committed before the scan of the values.
  for (const kind of ['claim', 'tag'] as const)
    for await (const page of readPages(store, rowsOf(cache, kind), scan))
      await store.commit({ operations: page.map(({ key }) => ({ kind: 'delete', key })) }, call)
  const prefixLength = rowName(cache, 'value', '').length
  let count = 0
  for await (const page of readPages(store, rowsOf(cache, 'value'), scan)) {
    const operations = page.flatMap(({ key }) => deleteEntry(cache, text(key).slice(prefixLength)))
    await store.commit({ operations }, call)
    count += page.length
  }
  return count
}
