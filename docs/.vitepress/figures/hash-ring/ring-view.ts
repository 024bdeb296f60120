// What the figure shows of a ring. The library places the points and the keys; this file only measures and counts them.
import { hashText } from '../../../../src/protocols/placement/hash.ts'
import { hashRing } from '../../../../src/protocols/placement/hash-ring.ts'
import { readNodes } from '../../../../src/protocols/placement/nodes.ts'
import type { Ring } from '../../../../src/protocols/placement/ring.ts'
import { positionOf, VirtualNodes } from '../../../../src/protocols/placement/virtual-nodes.ts'

/** The keys and node names are those of the page's code, so both have the same results. */
const keys = Array.from({ length: 10_000 }, (_, i) => `user-${i}`)
export const nameOf = (node: number): string => `db-${node}`
const numberOf = (name: string): number => Number(name.slice('db-'.length))
const namesOf = (count: number): string[] => Array.from({ length: count }, (_, i) => nameOf(i + 1))

/** The number of nodes before and after the last change. */
export interface Resize {
  readonly before: number
  readonly after: number
}

export interface DrawnPoint {
  /** Nodes are numbered from 1. */
  readonly node: number
  /** The fraction of the circle, clockwise from the top. */
  readonly turns: number
}

export interface RingView {
  readonly ring: Ring
  /** In clockwise order. */
  readonly points: readonly DrawnPoint[]
  /** The fraction of the keys that each node owns. */
  readonly shares: readonly number[]
  /** The fraction of the keys that the last change moved. */
  readonly moved: { readonly ring: number; readonly modulo: number }
}

export interface Lookup {
  /** The key's position. */
  readonly turns: number
  /** The point at which the key meets each of its nodes. The first is its owner's. */
  readonly replicas: readonly DrawnPoint[]
  /** The number of other points between the key and its last replica. */
  readonly skipped: number
}

export function viewRing({ before, after }: Resize, virtualNodes: number): RingView {
  const ring = hashRing(namesOf(before), { virtualNodes })
  ring.update(namesOf(after))
  const { points } = new VirtualNodes(readNodes(ring.nodes), virtualNodes)
  return {
    ring,
    points: points.map(({ node, position }) => ({ node: numberOf(node.name), turns: turnsOf(position) })),
    shares: [...ring.distribution(keys).values()].map((count) => count / keys.length),
    moved: {
      ring: ring.moves(keys).length / keys.length,
      modulo: keys.map(hashText).filter((hash) => hash % before !== hash % after).length / keys.length,
    },
  }
}

export function lookUp({ ring, points }: RingView, key: string, copies: number): Lookup {
  const turns = turnsOf(positionOf(key))
  const ahead = points.toSorted((left, right) => clockwise(turns, left.turns) - clockwise(turns, right.turns))
  const replicas = ring
    .nodesFor(key, copies)
    .map((name) => ahead.find(({ node }) => node === numberOf(name))!)
  return { turns, replicas, skipped: ahead.indexOf(replicas.at(-1)!) + 1 - copies }
}

/** The distance between two positions. From a position to itself, it is a full turn. */
export const clockwise = (from: number, to: number): number => (to - from + 1) % 1 || 1

/** A number holds 13 hexadecimal digits exactly. */
const turnsOf = (position: string): number => Number.parseInt(position.slice(0, 13), 16) / 16 ** 13
