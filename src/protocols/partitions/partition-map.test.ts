import { describe, expect, test } from 'vitest'
import { prefixEnd, utf8 } from '../../foundation/bytes.ts'
import { nodeId } from '../../foundation/ids.ts'
import { slotOf } from '../placement/placement.ts'
import { decodeMap, encodeMap, partitionOf, partitionsIn } from './partition-map.ts'
import { type PartitioningOptions, placePartitions, replaceNodes } from './place-partitions.ts'
import { routingKey, slotRoutingKey } from './split-rule.ts'

const nodes = [1, 2, 3, 4, 5].map(nodeId)
const map = (wish: PartitioningOptions) => placePartitions(wish, nodes, [])
const idOf = (wish: PartitioningOptions, key: string) => partitionOf(map(wish), utf8(key)).id as number

test.each(['alice', 'books/p-7', 'books/', '/', '서울/7', 'seoul/칠', 'x'.repeat(200)])(
  'the slot of %s on a ring is that of its text, also behind the name of a keyspace',
  (key) => {
    const stored = utf8(`name/of\0${key}`)
    expect(routingKey({ split: 'ring' }, stored, 8)).toBe(slotRoutingKey(slotOf(key)))
    const beginning = key.replace(/\/.*/, '/')
    expect(routingKey({ split: 'ring', until: '/' }, stored, 8)).toBe(slotRoutingKey(slotOf(beginning)))
  },
)

describe('a key belongs to one partition', () => {
  test('of a ring: evenly, and always in the same one', () => {
    const ring = map({ split: 'ring', partitions: 4 })
    const counts = new Map<number, number>()
    for (let i = 0; i < 4_000; i++) {
      const { id } = partitionOf(ring, utf8(`user-${i}`))
      counts.set(id, (counts.get(id) ?? 0) + 1)
    }
    expect([...counts.keys()].sort()).toEqual([1, 2, 3, 4])
    for (const count of counts.values()) expect(Math.abs(count - 1_000)).toBeLessThan(150)
    // Never update this snapshot: if keys mapped to other partitions, existing data could no longer be found.
    expect(
      ['alice', 'bob', 'carol', '서울'].map((key) => partitionOf(ring, utf8(key)).id),
    ).toMatchInlineSnapshot(`
      [
        4,
        4,
        1,
        4,
      ]
    `)
  })

  test('of a range: in the order of their bytes, whatever the order of the cuts', () => {
    const orders: PartitioningOptions = { split: 'range', at: ['2026-07', '2026-01', 'é'] }
    expect(
      ['', '2025-12', '2026-01', '2026-01-05', '2026-06', '2026-07', 'z', 'é', '서울'].map((key) =>
        idOf(orders, key),
      ),
    ).toEqual([1, 1, 2, 2, 2, 3, 3, 4, 4])
  })

  test('of lists: by its beginning, and apart when that is on none', () => {
    const regions: PartitioningOptions = {
      split: 'list',
      until: '/',
      lists: { asia: ['KR', 'JP'], europe: ['DE'] },
    }
    expect(['KR/seoul', 'JP', 'DE/köln', 'US/york', 'KRX/1'].map((key) => idOf(regions, key))).toEqual([
      1, 1, 2, 3, 3,
    ])
  })

  test('what is equal up to a character lies together', () => {
    const products: PartitioningOptions = { split: 'ring', partitions: 64, until: '/' }
    const ids = new Set(Array.from({ length: 50 }, (_, i) => idOf(products, `books/${i}`)))
    expect(ids.size).toBe(1)
  })
})

describe('a range asks those partitions that may have a part of it', () => {
  const within = (wish: PartitioningOptions, from: string, to: string | undefined) =>
    partitionsIn(map(wish), utf8(from), to === undefined ? undefined : utf8(to)).map(({ id }) => id as number)

  test('by range: neighbours', () => {
    const orders: PartitioningOptions = { split: 'range', at: ['b', 'c', 'd'] }
    expect(within(orders, '', undefined)).toEqual([1, 2, 3, 4])
    expect(within(orders, 'b', 'c')).toEqual([2])
    expect(within(orders, 'bx', 'cx')).toEqual([2, 3])
    expect(within(orders, 'x', 'x')).toEqual([])
  })

  test('by ring: all of them, but for keys that are kept together', () => {
    const products: PartitioningOptions = { split: 'ring', partitions: 3, until: '/' }
    expect(within(products, 'a', 'b')).toEqual([1, 2, 3])
    const end = prefixEnd(utf8('books/'))!
    expect(partitionsIn(map(products), utf8('books/'), end)).toHaveLength(1)
    expect(partitionsIn(map(products), utf8('books/7'), end)).toHaveLength(1)
  })
})

test('partitions and their leaders are spread over the nodes, those of earlier keyspaces included', () => {
  const first = placePartitions({ split: 'ring', partitions: 7 }, nodes, [])
  const second = placePartitions({ split: 'ring', partitions: 8 }, nodes, [first])
  const all = [...first.partitions, ...second.partitions]
  expect(all.map(({ id }) => id)).toEqual(Array.from({ length: 15 }, (_, i) => i + 1))
  for (const node of nodes) {
    expect(all.filter(({ members }) => members.includes(node))).toHaveLength(9)
    expect(all.filter(({ members }) => members[0] === node)).toHaveLength(3)
  }
})

test('a partition gets another node for one that left, and nothing else moves', () => {
  const before = placePartitions({ split: 'ring', partitions: 5 }, nodes, [])
  expect(replaceNodes(before, nodes, [before])).toBeUndefined()
  const left = nodes.slice(1)
  const after = replaceNodes(before, left, [before])!
  for (const [i, { members, reason, ...rest }] of after.partitions.entries()) {
    const { members: earlier, ...same } = before.partitions[i]!
    expect(rest).toEqual(same)
    expect(reason).toBe(earlier.some((node) => node === 1) ? 'node 1 was removed' : undefined)
    expect(members).toHaveLength(3)
    expect(members).toEqual(expect.arrayContaining(earlier.filter((node) => node !== 1)))
  }
  expect(replaceNodes(after, left, [after])).toBeUndefined()
  // With fewer nodes than the replication factor, every partition is on all nodes, and gains a replica when a node
  // joins.
  const few = replaceNodes(after, nodes.slice(3), [after])!
  expect(few.partitions.every(({ members }) => members.length === 2)).toBe(true)
  expect(
    replaceNodes(few, nodes.slice(2), [few])!.partitions.every(({ members }) => members.length === 3),
  ).toBe(true)
})

test('a map is read as it was written, and nothing else is one', () => {
  const written = map({ split: 'range', at: ['é', '"'] })
  expect(decodeMap(encodeMap(written))).toEqual(written)
  for (const other of ['', '{}', '{"partitions":[]}', '[1]']) expect(decodeMap(utf8(other))).toBeUndefined()
})
