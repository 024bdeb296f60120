import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../../../test/support/temporary-directory.ts'
import { open } from '../../../entries/index.ts'

test('concurrent searches in a directory let the event loop run between their slices', async () => {
  const directory = temporaryDirectory('search')
  await using dure = await open({ directory })
  const items = dure.keyspace<{ price: number }>('items')
  await Promise.all(
    Array.from({ length: 9_000 }, (_, price) => items.put(`item ${price}`, { price }, { timeoutMs: 60_000 })),
  )
  let iterations = 0
  let immediate = setImmediate(function next() {
    iterations++
    immediate = setImmediate(next)
  })
  const query = { where: 'price < 8000', sort: 'price:desc', limit: 1, consistency: 'eventual' } as const
  const pages = await Promise.all(Array.from({ length: 5 }, () => items.query(query)))
  clearImmediate(immediate)
  expect(pages.map(({ entries }) => entries[0]?.key)).toEqual(Array(5).fill('item 7999'))
  // Each search has three slices.
  expect(iterations).toBeGreaterThanOrEqual(5 * 3)
})
