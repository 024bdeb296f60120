import * as fc from 'fast-check'
import { expect, test, vi } from 'vitest'
import { z } from 'zod'
import type { Dure } from '../../../app/dure.ts'
import { Client, type PageRequest } from '../../../cluster/client/client.ts'
import { text, utf8 } from '../../../foundation/bytes.ts'
import { parseCondition } from '../../../ports/key-value/search/condition.ts'
import { Order } from '../../../ports/key-value/search/order.ts'
import { DrivenCluster, replacing } from '../../../proof/simulation/scenarios/testing/driven-cluster.ts'
import { encodeKey } from '../key-codec.ts'
import { Keyspace } from '../keyspace.ts'
import type { AnyQuery } from './query.ts'

const [firstSeed = 1, lastSeed = firstSeed] = (process.env.DURE_SEED ?? '1').split('-').map(Number)
const seeds = Array.from({ length: lastSeed - firstSeed + 1 }, (_, i) => firstSeed + i)

// U+FF5E and the emoji have opposite orders in UTF-8 and in UTF-16.
const strings = [
  '',
  'tea',
  'TEA pot',
  '10',
  '녹차',
  '제주녹차는',
  'İ',
  'ΟΔΟΣ',
  '\uff5e',
  '😀',
  '\ud83d',
  'a"\\\0',
]
const scalar = fc.constantFrom(null, true, false, -1, 0, 1.5, 10, 1e21, ...strings)
const field = fc.oneof({ arbitrary: scalar, weight: 4 }, fc.array(scalar, { maxLength: 3 }))
const document = fc.record({ a: field, b: field, c: fc.record({ d: field }) }, { requiredKeys: [] })
const stored = fc.oneof(
  { arbitrary: document.map((value) => JSON.stringify(value)), weight: 12 },
  field.map((value) => JSON.stringify(value)),
  fc.constantFrom('', '{"a":', 'not JSON', '\ufeff{"a":10}', '{"a":-0,"b":1e999}', '{"__proto__":{"a":0}}'),
)
const key = fc.string({ unit: fc.constantFrom(...'ahq/\0차\uff5e😀\ufeff'), minLength: 1, maxLength: 3 })
const path = fc.constantFrom('a', 'b', 'c.d', 'c', 'a.0', 'a.length', 'absent', '__proto__.a')
const operator = fc.constantFrom('=', '!=', '<', '<=', '>', '>=', 'contains')
const { where } = fc.letrec<{ where: string }>((tie) => ({
  where: fc.oneof(
    { maxDepth: 3 },
    fc.tuple(path, operator, scalar).map(([name, sign, given]) => `${name} ${sign} ${JSON.stringify(given)}`),
    tie('where').map((inner) => `not ${inner}`),
    fc.tuple(tie('where'), fc.constantFrom('and', 'or'), tie('where')).map((parts) => `(${parts.join(' ')})`),
  ),
}))
const sortField = fc.tuple(path, fc.constantFrom('', ':asc', ':desc')).map((parts) => parts.join(''))
const query = fc.record(
  {
    where,
    sort: fc.array(sortField, { minLength: 1, maxLength: 3 }).map((fields) => fields.join()),
    limit: fc.constantFrom(3, 7, 20),
    prefix: fc.constantFrom('', '', 'a', '😀'),
    select: fc.constantFrom(['a'], ['b', 'c.d']),
    consistency: fc.constant('eventual' as const),
    partial: fc.boolean(),
  },
  { requiredKeys: ['limit'] },
)

/** Records the traffic of all searches. With `rowsMax`, their slices are short, so that few rows need many of them. */
function recordSearches(rowsMax: () => number = () => Number.POSITIVE_INFINITY) {
  const seen = { requests: 0, rows: 0 }
  const { page } = Client.prototype
  const spy = vi.spyOn(Client.prototype, 'page').mockImplementation(function (this: Client, given, ...rest) {
    if (given.kind !== 'range' || given.search === undefined) return page.call(this, given, ...rest)
    const [timeoutMs, done] = rest
    const request: PageRequest = { ...given, limit: Math.min(given.limit, rowsMax()) }
    seen.requests++
    page.call(this, request, timeoutMs, (error, value) => {
      seen.rows += value?.rows.length ?? 0
      done(error, value)
    })
  })
  return { seen, [Symbol.dispose]: () => spy.mockRestore() }
}

/** Reads all pages, with the unreadable keys that each reports, and the error that it throws without `onUnreadable`. */
async function pagesOf(keyspace: Keyspace<unknown>, options: AnyQuery<unknown>) {
  const pages = []
  let after: string | undefined
  do {
    const unreadable: string[] = []
    const page = await keyspace.query({
      ...options,
      after,
      onUnreadable: ({ key }) => void unreadable.push(key),
    })
    const error = await keyspace.query({ ...options, after }).then(() => undefined, String)
    pages.push({ ...page, unreadable, error })
    after = page.next
  } while (after !== undefined)
  return pages
}

/** The keys of all pages, found by filtering and sorting the whole keyspace at once. */
async function expectedKeys(keyspace: Keyspace<unknown>, { where, sort, prefix = '' }: AnyQuery<unknown>) {
  const matches = typeof where === 'string' ? parseCondition(where) : () => true
  const order = new Order(sort)
  const entries = await Array.fromAsync(keyspace.list({ prefix, onUnreadable: () => {} }))
  const found = entries
    .filter(({ value }) => matches(value))
    .map(({ key, value }) => order.positionOf(key, value))
  return (sort === undefined ? found : found.sort((a, b) => order.compare(a, b))).map(({ key }) => key)
}

const inClient = (dure: Dure, name: string) =>
  new Keyspace<unknown>(replacing(dure.store, { search: undefined as never }), name)

const LAYOUTS = {
  'one group': undefined,
  'range partitions': { split: 'range', at: ['h', 'q'] },
  'ring partitions': { split: 'ring', partitions: 3 },
  'a primary': { copy: 'primary' },
  'no leader': { copy: 'quorum' },
} as const

test.each(seeds.flatMap((seed) => Object.keys(LAYOUTS).map((layout) => [layout, seed] as const)))(
  'nodes and client give the same pages in a keyspace with %s (seed %i)',
  (layout, seed) => {
    const cluster = new DrivenCluster(seed, { nodeCount: 3 })
    const sample = <Value>(arbitrary: fc.Arbitrary<Value>, numRuns: number): Promise<Value[]> =>
      fc.sample(arbitrary, { seed: seed * 100 + layout.charCodeAt(0), numRuns })
    return cluster.play(async () => {
      // A client of one node, so that its requests are also forwarded.
      const dure = cluster.open(1 + (seed % 3))
      const settings = LAYOUTS[layout as keyof typeof LAYOUTS]
      if (settings !== undefined) await dure.createKeyspace('items', settings)
      const rows = new Map(await sample(fc.tuple(key, stored), 90))
      await Promise.all([...rows].map(([key, json]) => dure.store.put(encodeKey('items', key), utf8(json))))
      await cluster.sleep(2_000)
      const sliceSizes = await sample(fc.constantFrom(2, 9, 30, 1_000), 97)
      let slices = 0
      using recorded = recordSearches(() => sliceSizes[slices++ % sliceSizes.length]!)
      for (const options of await sample(query, 20)) {
        const pages = await pagesOf(dure.keyspace('items'), options)
        const about = JSON.stringify(options)
        expect(pages, about).toEqual(await pagesOf(inClient(dure, 'items'), options))
        const keys = pages.flatMap(({ entries }) => entries.map(({ key }) => key))
        expect(keys, about).toEqual(await expectedKeys(dure.keyspace('items'), options))
      }
      expect(recorded.seen.requests).toBeGreaterThan(40)
    })
  },
)

async function fill(dure: Dure, count: number, valueAt: (at: number) => unknown): Promise<Keyspace<unknown>> {
  const items = dure.keyspace<unknown>('items')
  const keyOf = (at: number) => String(at).padStart(4, '0')
  await Promise.all(Array.from({ length: count }, (_, at) => items.put(keyOf(at), valueAt(at))))
  return items
}

const keysOf = ({ entries }: { entries: readonly { key: string }[] }) => entries.map(({ key }) => Number(key))

test('later slices send only the rows that can still enter the page', () => {
  const cluster = new DrivenCluster(1, { nodeCount: 1 })
  return cluster.play(async () => {
    const items = await fill(cluster.open(), 200, (price) => ({ price }))
    using recorded = recordSearches(() => 20)
    expect(keysOf(await items.query({ where: 'price > 4', sort: 'price', limit: 2 }))).toEqual([5, 6])
    expect(recorded.seen).toEqual({ requests: 10, rows: 3 })
  })
})

test('a condition sees the stored JSON and returns what the schema makes of it, but sees a codec’s values', () => {
  const cluster = new DrivenCluster(1, { nodeCount: 1 })
  return cluster.play(async () => {
    const dure = cluster.open()
    const plain = await fill(dure, 4, (at) => ({ at: new Date(at), ...(at > 1 && { price: at }) }))
    const schema = z.object({ at: z.date(), price: z.number().default(100) })
    const codec = {
      encode: () => utf8(''),
      decode: (bytes: Uint8Array) => ({ at: 0, price: -text(bytes).length }),
    }
    const options = { where: 'price != 3 and at != "1970-01-01T00:00:00.000Z"', sort: 'price:desc' }
    expect(keysOf(await plain.query(options))).toEqual([2, 1])
    const search = vi.spyOn(dure.store, 'search')
    const { entries } = await dure.keyspace('items', { schema }).query(options)
    expect(entries.map(({ value }) => value)).toEqual([
      { at: new Date(2), price: 2 },
      { at: new Date(1), price: 100 },
    ])
    expect(search).toHaveBeenCalledOnce()
    const strict = dure.keyspace('items', { schema: z.object({ price: z.number() }) })
    await expect(strict.query(options)).rejects.toMatchObject({ code: 'corrupt' })
    const onUnreadable = vi.fn()
    expect(keysOf(await strict.query({ ...options, onUnreadable }))).toEqual([2])
    expect(onUnreadable).toHaveBeenCalledOnce()
    expect(keysOf(await dure.keyspace('items', { codec }).query(options))).toEqual([0, 1, 2, 3])
  })
})

test('rows, sorts and tokens that are too large for a node give the same pages', () => {
  const cluster = new DrivenCluster(1, { nodeCount: 1, storage: {} })
  return cluster.play(async () => {
    const dure = cluster.open()
    const items = await fill(dure, 5, (at) => ({ text: `${'x'.repeat(120_000)}${(at * 3) % 5}` }))
    for (const options of [
      { sort: 'text', limit: 2 },
      { sort: `${'absent,'.repeat(40)}text`, limit: 2 },
      { where: `text contains "${'x'.repeat(200)}3"` },
    ]) {
      const pages = await pagesOf(items, options)
      expect(pages.flatMap(keysOf)).toEqual(options.sort ? [0, 2, 4, 1, 3] : [1])
      expect(pages).toEqual(await pagesOf(inClient(dure, 'items'), options))
    }
  })
})

test('a search over partitions reads one snapshot while transactions change them', () => {
  const cluster = new DrivenCluster(1, { nodeCount: 3 })
  return cluster.play(async () => {
    const dure = cluster.open()
    await dure.createKeyspace('items', { split: 'range', at: ['0030'] })
    const items = await fill(dure, 60, (at) => ({ isChosen: at === 29 }))
    // New partitions soon balance their leaders, which would end a forwarded read with `snapshot-expired`.
    await cluster.sleep(20_000)
    let isMoving = true
    const moving = (async () => {
      for (let [from, to] = ['0029', '0059']; isMoving; [from, to] = [to, from])
        await dure.transact((tx) => {
          tx.put(items, from, { isChosen: false })
          tx.put(items, to, { isChosen: true })
        })
    })()
    using _recorded = recordSearches(() => 3)
    const found: number[][] = []
    while (found.length < 20) found.push(keysOf(await items.query({ where: 'isChosen = true' })))
    isMoving = false
    await moving
    expect(new Set(found.map(String))).toEqual(new Set(['29', '59']))
  })
})
