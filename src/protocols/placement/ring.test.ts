import { describe, expect, test } from 'vitest'
import { type Move, type Ring, ring } from './ring.ts'

const ids = Array.from({ length: 20_000 }, (_, i) => `user-${i}`)
const named = (count: number): string[] => Array.from({ length: count }, (_, i) => `db-${i + 1}`)
const zoned = (count: number, zones: number) =>
  named(count).map((name, i) => ({ name, zone: `zone-${i % zones}` }))

/** Shared by read-only tests, because building a ring is slow. */
const ten = ring(named(10))

/** The load of each node divided by its fair share. */
function loads(shards: Ring, copies = 1): number[] {
  const weights = shards.nodes.map(({ weight }) => weight ?? 1)
  const sum = weights.reduce((total, weight) => total + weight)
  return [...shards.distribution(ids, copies).values()].map(
    (count, i) => count / ((ids.length * copies * weights[i]!) / sum),
  )
}

test('ids lie where they lay in every version', () => {
  const shards = ring(['db-1', 'db-2', 'db-3'])
  const nodes = ['user-1', 'user-2', 'user-3', 'user-4', '', '한국'].map((id) => shards.nodeFor(id))
  expect(nodes).toEqual(['db-3', 'db-3', 'db-1', 'db-1', 'db-1', 'db-2'])
  expect(shards.nodesFor('user-2', 3)).toEqual(['db-3', 'db-1', 'db-2'])
  const mixed = ring([1, 2, 3, 4, 5, 6].map((i) => ({ name: `db-${i}`, zone: `zone-${i % 3}`, weight: i })))
  const copies = ['user-1', 'user-2', 'user-3'].map((id) => mixed.nodesFor(id, 3).join(' '))
  expect(copies).toEqual(['db-6 db-4 db-5', 'db-6 db-5 db-1', 'db-4 db-6 db-5'])
})

test('a number and its text are one id', () => {
  expect([ten.nodeFor(42), ten.nodeFor(42n)]).toEqual([ten.nodeFor('42'), ten.nodeFor('42')])
})

test('neither the order of the nodes nor the way to them matters', () => {
  const shards = ring(['db-2', 'db-9', 'db-1'])
  shards.add('db-4', 'db-3')
  shards.remove('db-9')
  const same = ring(named(4))
  expect(ids.filter((id) => shards.nodeFor(id) !== same.nodeFor(id))).toEqual([])
  expect(JSON.stringify(shards)).toBe(JSON.stringify(same))
})

describe('loads', () => {
  test.for([
    ['10 nodes', ten, 1],
    ['3 copies on 10 nodes', ten, 3],
    ['3 copies on 9 nodes in 3 zones', ring(zoned(9, 3)), 3],
    ['weights', ring(named(6).map((name, i) => ({ name, weight: 1 + (i % 3) }))), 1],
  ] as const)('of %s are within 6 %% of the fair share', ([, shards, copies]) => {
    for (const load of loads(shards, copies)) expect(Math.abs(load - 1)).toBeLessThan(0.06)
  })

  test.for([
    ['numbers', (i: number) => String(i)],
    ['numbers with zeros', (i: number) => String(i).padStart(12, '0')],
    ['tens', (i: number) => `order/${i * 10}`],
    ['addresses', (i: number) => `${i}@example.com`],
  ] as const)('are as even for ids that are %s', ([, idOf]) => {
    const counts = [
      ...ring(named(10))
        .distribution(ids.map((_, i) => idOf(i)))
        .values(),
    ]
    for (const count of counts) expect(Math.abs(count / 2_000 - 1)).toBeLessThan(0.09)
  })
})

describe('copies', () => {
  test('are on different nodes in different zones', () => {
    const shards = ring(zoned(7, 3))
    const zoneOf = new Map(shards.nodes.map(({ name, zone }) => [name, zone]))
    for (const id of ids.slice(0, 2_000)) {
      const nodes = shards.nodesFor(id, 5)
      expect(new Set(nodes).size).toBe(5)
      expect(new Set(nodes.slice(0, 3).map((node) => zoneOf.get(node))).size).toBe(3)
      expect(nodes[0]).toBe(shards.nodeFor(id))
    }
  })

  test('are even where one zone has to have one of everything', () => {
    const heavy = ['a1', 'a2'].map((name) => ({ name, weight: 2, zone: 'a' }))
    const shards = ring([...heavy, { name: 'b', zone: 'b' }, { name: 'c', zone: 'c' }])
    for (const count of shards.distribution(ids, 2).values()) {
      expect(Math.abs(count / (ids.length / 2) - 1)).toBeLessThan(0.04)
    }
  })

  test('fill a small zone before another has two', () => {
    const shards = ring([{ name: 'far', zone: 'b' }, ...named(4).map((name) => ({ name, zone: 'a' }))])
    for (const id of ids.slice(0, 500)) expect(shards.nodesFor(id, 2)).toContain('far')
  })
})

describe('a change of the nodes', () => {
  /** The number of moves divided by the minimum needed. */
  const overLeast = (moves: readonly Move[], share: number) => moves.length / (ids.length * share)

  test('that adds one moves its share, and hardly anything between others', () => {
    const shards = ring(named(10))
    expect(shards.moves(ids)).toEqual([])
    shards.add('db-11')
    const moves = shards.moves(ids)
    expect(overLeast(moves, 1 / 11)).toBeLessThan(1.06)
    expect(moves.filter(({ to }) => to !== 'db-11').length / moves.length).toBeLessThan(0.02)
    const [move] = moves
    expect(shards.nodeFor(move!.id)).toBe(move!.to)
    expect(ten.nodeFor(move!.id)).toBe(move!.from)
  })

  test('that removes one moves what it had', () => {
    const shards = ring(named(10))
    shards.remove('db-3')
    const moves = shards.moves(ids)
    expect(overLeast(moves, 1 / 10)).toBeLessThan(1.06)
    expect(moves.some(({ to }) => to === 'db-3')).toBe(false)
  })

  test('moves single copies and leaves the others where they are', () => {
    const shards = ring(zoned(9, 3))
    shards.add({ name: 'db-10', zone: 'zone-0' })
    expect(overLeast(shards.moves(ids, 3), 3 / 10)).toBeLessThan(1.15)
  })

  test('of weights is reported like any other', () => {
    const shards = ring(['db-1', 'db-2'])
    shards.update(['db-1', { name: 'db-2', weight: 3 }])
    const moves = shards.moves(ids)
    expect(moves.every(({ from, to }) => from === 'db-1' && to === 'db-2')).toBe(true)
    expect(overLeast(moves, 1 / 4)).toBeCloseTo(1, 1)
  })

  test('that is refused changes nothing', () => {
    const shards = ring(['db-1', 'db-2'])
    expect(() => shards.add('db-2')).toThrow('two nodes called "db-2"')
    expect(shards.toJSON()).toEqual(['db-1', 'db-2'])
  })
})

test('a ring is stored as JSON', () => {
  const shards = ring([
    { name: 'db-1', zone: 'a', weight: 2 },
    { name: 'db-2', zone: 'b' },
  ])
  const text = JSON.stringify(shards)
  expect(text).toBe('[{"name":"db-1","weight":2,"zone":"a"},{"name":"db-2","zone":"b"}]')
  expect(ring(JSON.parse(text)).distribution(ids)).toEqual(shards.distribution(ids))
})

test.for([
  [() => ring([]), 'needs at least one node'],
  [() => ring('db-1' as never), 'the nodes must be an array'],
  [() => ring(['']), 'name must be a non-empty string; got ""'],
  [() => ring([{ name: 'db-1', wieght: 2 } as never]), 'did you mean "weight"?'],
  [() => ring([{ name: 'db-1', weight: 0 }]), 'the weight of "db-1" is 0: pass a number above 0'],
  [() => ring([{ name: 'a', weight: 1e6 }, 'b']), '"a" has the weight 1000000 and "b" has 1'],
  [() => ring([{ name: 'a', zone: 'x' }, 'b']), '"b" has no zone, and "a" has one'],
  [() => ring(['db-1']).remove('db-2'), '"db-2" is not in the ring, which has db-1'],
  [() => ring(['db-1']).nodeFor(undefined as never), 'a string or a number; got undefined'],
  [() => ring(['db-1']).nodeFor(Number.NaN), 'a string or a number; got NaN'],
  [() => ring(['db-1']).nodesFor('a', 3), '3 copies were requested, and there is 1 node'],
  [() => ring(['db-1']).nodesFor('a', 0), 'copies must be a whole number, 1 or more; got 0'],
] as const)('%s is refused: %s', ([call, message]) => {
  expect(call).toThrow(message)
})
