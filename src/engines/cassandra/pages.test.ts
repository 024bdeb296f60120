import type { types } from 'cassandra-driver'
import { expect, test } from 'vitest'
import { PageLimit, readPages } from './pages.ts'

const [SMALL, LARGE] = [Buffer.alloc(10), Buffer.alloc(100_000)]

/** Reads a bucket whose row `i` has the value `valueAt(i)`, and returns the number of large values in each response. */
async function read(limit: PageLimit, length: number, valueAt: (i: number) => Buffer): Promise<number[]> {
  const all = Array.from({ length }, (_, i) => ({ i, key: SMALL, value: valueAt(i) }) as unknown as types.Row)
  const responses: number[] = []
  async function fetch(count: number, last: types.Row | undefined) {
    const start = last === undefined ? 0 : last.i + 1
    const rows = all.slice(start, start + count)
    responses.push(rows.filter(({ value }) => value === LARGE).length)
    return rows
  }
  const pages = await Array.fromAsync(readPages({ fetch, hasValues: true, firstRows: 2, limit }))
  expect(pages.flat().map(({ i }) => i)).toEqual([...all.keys()])
  return responses
}

test('a long read of small values reaches pages of a thousand rows', async () => {
  const limit = new PageLimit()
  expect((await read(limit, 100_000, () => SMALL)).length).toBeLessThan(160)
  // Another bucket of the same read doubles its pages from the start.
  expect(await read(limit, 3_000, () => SMALL)).toHaveLength(11)
})

test('among all buckets of a read, only one response has more than 64 large values', async () => {
  const limit = new PageLimit()
  const responses: number[] = []
  for (let bucket = 0; bucket < 4; bucket++)
    responses.push(...(await read(limit, 22_000, (i) => (i < 20_000 ? SMALL : LARGE))))
  expect(responses.filter((count) => count > 64)).toHaveLength(1)
})

test('no page exceeds the pageSize', async () => {
  expect(await read(new PageLimit(2), 101, () => SMALL)).toHaveLength(51)
})
