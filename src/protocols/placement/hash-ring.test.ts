import { createHash } from 'node:crypto'
import { expect, test } from 'vitest'
import { hashRing } from './hash-ring.ts'

const ids = Array.from({ length: 10_000 }, (_, i) => `user-${i}`)
const named = (count: number): string[] => Array.from({ length: count }, (_, i) => `db-${i + 1}`)

// The expected values come from the Python program in docs/learn/placement.md.
test('it places ids as the same ring in Python does', () => {
  const shards = hashRing(['db-3', 'db-1', 'db-2'])
  const owners = ['user-7', '사용자 1', 7, '', '🙂', 'db-1:0'].map((id) => shards.nodeFor(id))
  expect(owners).toEqual(['db-3', 'db-2', 'db-3', 'db-1', 'db-3', 'db-2'])
  expect(Object.fromEntries(shards.distribution(ids))).toEqual({ 'db-1': 3523, 'db-2': 3114, 'db-3': 3363 })
})

test.each([1, 8])('replicas are the next distinct nodes, with %i virtual nodes', (virtualNodes) => {
  const md5 = (text: string) => createHash('md5').update(text).digest('hex')
  const points = named(5)
    .flatMap((node) => Array.from({ length: virtualNodes }, (_, i) => [md5(`${node}:${i}`), node] as const))
    .sort()
  const shards = hashRing(named(5), { virtualNodes })
  for (const id of ids.slice(0, 500)) {
    const position = md5(id)
    const clockwise = [...points.filter(([point]) => point > position), ...points]
    expect(shards.nodesFor(id, 5)).toEqual([...new Set(clockwise.map(([, node]) => node))])
  }
})

test('ids move only to a node that joins, and only from one that leaves', () => {
  const shards = hashRing(named(3), { virtualNodes: 40 })
  shards.add('db-4')
  expect(new Set(shards.moves(ids, 2).map(({ to }) => to))).toEqual(new Set(['db-4']))
  expect(shards.distribution(ids)).toEqual(hashRing(named(4), { virtualNodes: 40 }).distribution(ids))
  shards.remove('db-2')
  expect(new Set(shards.moves(ids, 2).map(({ from }) => from))).toEqual(new Set(['db-2']))
})

test('more virtual nodes balance the load', () => {
  const fullest = (virtualNodes: number) =>
    Math.max(...hashRing(named(10), { virtualNodes }).distribution(ids).values()) / 1_000
  expect(fullest(1)).toBeGreaterThan(2)
  expect(fullest(150)).toBeLessThan(1.2)
})

test('a weight multiplies the points of a node', () => {
  const counts = hashRing(['db-1', { name: 'db-2', weight: 3 }]).distribution(ids)
  expect(counts.get('db-2')! / ids.length).toBeCloseTo(0.75, 1)
})

test('no zone gets a second replica before every zone has one, and zones do not change the owner', () => {
  const zones = ['a', 'a', 'a', 'a', 'b', 'b', 'c']
  const shards = hashRing(named(7).map((name, i) => ({ name, zone: zones[i]! })))
  const withoutZones = hashRing(named(7))
  for (const id of ids.slice(0, 300)) {
    const nodes = shards.nodesFor(id, 7)
    const zonesOf = (from: number, to: number) =>
      nodes.slice(from, to).map((name) => zones[named(7).indexOf(name)])
    expect([zonesOf(0, 3).sort(), zonesOf(3, 5).sort()].flat().join('')).toBe('abcab')
    expect(new Set(nodes).size).toBe(7)
    expect(shards.nodesFor(id, 4)).toEqual(nodes.slice(0, 4))
    expect(nodes[0]).toBe(withoutZones.nodeFor(id))
  }
})

test.each([
  [named(2), { virtualNodes: 0 }, 'virtualNodes must be a whole number, 1 or more; got 0'],
  [named(2), { virtualNodes: '150' }, 'virtualNodes must be a whole number'],
  [named(2), { replicas: 150 }, 'virtualNodes'],
  [named(2), 150, 'the options of hashRing must be an object'],
  [named(2), { virtualNodes: 1e9 }, 'at most 250000 points, and these nodes would have 2000000000'],
  [['db-1', { name: 'db-2', weight: 0.002 }], {}, 'would have no point on the ring'],
  [[], {}, 'a ring needs at least one node'],
])('it refuses %j with %j', (nodes, options, message) => {
  expect(() => hashRing(nodes, options as never)).toThrow(message)
})

test('a refused call leaves the ring as it was', () => {
  const shards = hashRing(named(2))
  expect(() => shards.add({ name: 'db-3', weight: 0.002 })).toThrow('no point')
  expect(() => shards.nodesFor('user-7', 3)).toThrow('3 copies were requested, and there are 2 nodes')
  expect(() => shards.nodeFor(undefined as never)).toThrow('an id must be a string or a number')
  expect(shards.toJSON()).toEqual(named(2))
})
