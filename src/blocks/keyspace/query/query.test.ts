import { afterAll, beforeAll, expect, test } from 'vitest'
import type { Dure } from '../../../app/dure.ts'
import { DureError } from '../../../foundation/errors.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import { SimulatedTestCluster } from '../../../proof/clusters/simulated/simulated-test-cluster.ts'
import { type List, type QueryOptions, runQuery } from './query.ts'

interface Item {
  readonly price?: number
  readonly maker: { readonly name: string }
}

const items = { a: 10, b: 9, c: undefined, h: 10, i: 100, q: 10, z: 1 }
const cluster = new SimulatedTestCluster(5, 3)
let dure: Dure
const keyspace = () => dure.keyspace<Item>('items')
beforeAll(async () => {
  dure = await cluster.open()
  await dure.createKeyspace('items', { split: 'range', at: ['g', 'p'] })
  for (const [key, price] of Object.entries(items))
    await keyspace().put(key, { ...(price && { price }), maker: { name: `maker ${key}` } })
})
afterAll(() => cluster.close())

async function pagesOf(options: QueryOptions<Item>): Promise<string> {
  const { entries, next } = await keyspace().query({ limit: 2, ...options })
  const keys = entries.map(({ key }) => key).join('')
  return next === undefined ? keys : `${keys} ${await pagesOf({ ...options, after: next })}`
}

test('pages show each entry once, in order over all partitions', async () => {
  expect(await pagesOf({})).toBe('ab ch iq z')
  expect(await pagesOf({ sort: 'price' })).toBe('zb ah qi c')
  expect(await pagesOf({ sort: 'price:desc,maker.name:desc' })).toBe('iq ha bz c')
  expect(await pagesOf({ where: ({ price = 0 }) => price >= 10 })).toBe('ah iq')
})

test('returns the selected fields, even when it sorts by others', async () => {
  const { entries } = await keyspace().query({ select: ['price'], sort: 'maker.name:desc', limit: 1 })
  expect(entries.map(({ value }) => value)).toEqual([{ price: 1 }])
})

test('a page may end at the longest key', async () => {
  const long = dure.keyspace<number>('long')
  const keys = ['a', 'b'].map((letter) => letter.repeat(limits.keyBytesMax - 'long\0'.length))
  for (const key of keys) await long.put(key, 1)
  const { next } = await long.query({ limit: 1 })
  expect((await long.query({ after: next })).entries).toMatchObject([{ key: keys[1] }])
})

test('rejects invalid options', async () => {
  const { next } = await keyspace().query({ sort: 'price', limit: 1 })
  for (const options of [
    { sort: 'price:desc', after: next },
    { after: 'nonsense' },
    { sort: 'price desc' },
    { limit: 0 },
    { where: 'price <' },
    { where: '' },
    { where: { price: 3 } },
    { where: async () => false },
    { orderBy: 'price' },
  ])
    await expect(keyspace().query(options as never)).rejects.toMatchObject({ code: 'invalid' })
})

test('paging continues after a split, and a partition without a majority is skipped only with `partial`', async () => {
  const { next } = await keyspace().query({ sort: 'price', limit: 3 })
  await dure.splitKeyspace('items', { at: 'b' })
  expect(await pagesOf({ sort: 'price', after: next })).toBe('hq ic')
  // Only partition 2 has replicas on both node 4 and node 5, so only that partition loses its majority.
  await cluster.kill(4)
  await cluster.kill(5)
  await cluster.sleep(3_000)
  await expect(keyspace().query({ timeoutMs: 2_000 })).rejects.toMatchObject({
    retryable: true,
    message: expect.stringMatching(/^cannot read 4 partitions, because one did not respond/),
  })
  const { entries, missing } = await keyspace().query({ timeoutMs: 2_000, partial: true })
  expect(missing).toEqual([2])
  expect(entries.map(({ key }) => key).join('')).toBe('abcqz')
})

test('a query starts again if its snapshot is lost, and reports each unreadable row once', async () => {
  const unreadable: string[] = []
  let scans = 0
  const list: List<number> = async function* ({ onUnreadable }) {
    await onUnreadable!({ key: 'bad' } as never)
    yield { key: 'a', value: 1, version: 1 as never }
    if (++scans === 1) throw new DureError('snapshot-expired', 'the node is gone')
  }
  const { entries } = await runQuery(list, { onUnreadable: ({ key }) => void unreadable.push(key) })
  expect([entries.length, scans, unreadable]).toEqual([1, 2, ['bad']])
})
