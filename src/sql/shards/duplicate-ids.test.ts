import { expect, test } from 'vitest'
import { refuseDuplicateIds } from './duplicate-ids.ts'
import type { GeneratedColumn } from './id-counters.ts'

/** A unique column whose shard answers the paged query from a sorted list. */
const storing = (shard: string, ids: readonly number[]): GeneratedColumn => ({
  shard,
  name: 'orders.id',
  table: 'orders',
  column: 'id',
  isScoped: false,
  isUnique: true,
  isSearchable: true,
  readCounter: () => Promise.reject(new Error('not needed')),
  async runSql(text) {
    const after = Number(/> (\d+)/.exec(text)?.[1] ?? -1)
    const limit = Number(/limit (\d+)/.exec(text)![1])
    return ids
      .filter((id) => id > after)
      .slice(0, limit)
      .map((id) => ({ id: String(id) }))
  },
})

const even = Array.from({ length: 40_000 }, (_, i) => 2 * i)
const odd = even.map((id) => id + 1)

test('interleaved ids have no duplicates', async () => {
  await expect(refuseDuplicateIds([[storing('a', even), storing('b', odd)]])).resolves.toBeUndefined()
})

test('duplicates are found on both sides of a page boundary, and at the end', async () => {
  const columns = [storing('a', even), storing('b', odd), storing('c', [39_998, 40_000, 79_999])]
  await expect(refuseDuplicateIds([columns])).rejects.toThrow(
    'orders.id: 39998 (a, c), 40000 (a, c), 79999 (b, c)',
  )
})

test('many duplicates are counted', async () => {
  await expect(refuseDuplicateIds([[storing('a', even), storing('b', even)]])).rejects.toThrow(
    '18 (a, b), and 39990 more',
  )
})
