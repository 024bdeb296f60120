import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { readPages } from '../core/rows/read-pages.ts'
import { DELETES_PER_COMMIT } from './admin.ts'
import { decodeSizeRow, deleteEntry, rowsOf } from './cache-rows.ts'

const PAGE_ROWS = 1_000

/**
 * Deletes old entries until at most `targetBytes` remain, and returns their number. Size rows are in hash order, so a
 * page is a random sample, and may keep its share of the target. Concurrent calls therefore choose the same entries.
 */
export async function evict(store: KeyValueStore, cache: string, targetBytes: number): Promise<number> {
  const pages = () => readPages(store, rowsOf(cache, 'size'), { limit: PAGE_ROWS })
  let totalBytes = 0
  for await (const page of pages()) for (const row of page) totalBytes += decodeSizeRow(cache, row).sizeBytes
  if (totalBytes <= targetBytes) return 0
  let keptBytes = 0
  let count = 0
  for await (const page of pages()) {
    const rows = page.map((row) => decodeSizeRow(cache, row))
    const allowedBytes = targetBytes * (rows.length < PAGE_ROWS ? 1 : rows.at(-1)!.position)
    const victims: string[] = []
    for (const { key, sizeBytes } of rows.sort((left, right) => right.version - left.version)) {
      if (keptBytes + sizeBytes <= allowedBytes) keptBytes += sizeBytes
      else victims.push(key)
    }
    count += victims.length
    const commits: Promise<unknown>[] = []
    while (victims.length > 0) {
      const operations = victims.splice(0, DELETES_PER_COMMIT).flatMap((key) => deleteEntry(cache, key))
      commits.push(store.commit({ operations }))
    }
    await Promise.all(commits)
  }
  return count
}
