import type { Random } from '../../../runtime/random.ts'
import type { Cut } from './cluster-under-test.ts'

/**
 * The shapes of a network partition:
 *
 * - `halves`: two parts, one of them a majority;
 * - `isolate-one`: one isolated node;
 * - `minority-third`: a third of the nodes, separated from the rest;
 * - `majority-ring`: every node reaches a majority, and no two reach the same one;
 * - `bridge`: two halves that only one node connects;
 * - `one-way`: messages pass between the two parts in only one direction.
 */
export const partitionShapes = [
  'halves',
  'isolate-one',
  'minority-third',
  'majority-ring',
  'bridge',
  'one-way',
] as const
export type PartitionShape = (typeof partitionShapes)[number]

export interface Partition {
  readonly shape: PartitionShape
  readonly cuts: readonly Cut[]
  /** A description for reports: `1,2 | 3,4,5`. */
  readonly described: string
}

/**
 * Generates a random network partition of the given shape. The node `first`, if given, is put on the smaller side.
 *
 * ```ts
 * drawPartition('halves', ['1', '2', '3', '4', '5'], random).described // '2,4 | 1,3,5'
 * ```
 */
export function drawPartition(
  shape: PartitionShape,
  nodes: readonly string[],
  random: Random,
  first?: string,
): Partition {
  const shuffled = shuffle(nodes, random)
  const order = first === undefined ? shuffled : [first, ...shuffled.filter((node) => node !== first)]
  const minority = Math.max(1, Math.floor((nodes.length - 1) / 2))
  switch (shape) {
    case 'halves':
      return apart(shape, order.slice(0, minority), order.slice(minority))
    case 'isolate-one':
      return apart(shape, order.slice(0, 1), order.slice(1))
    case 'minority-third': {
      const third = Math.max(1, Math.min(minority, Math.floor(nodes.length / 3)))
      return apart(shape, order.slice(0, third), order.slice(third))
    }
    case 'one-way': {
      const parts = [order.slice(0, minority), order.slice(minority)] as const
      // Choose the direction at random: the smaller side of the partition can either only send or only receive.
      const [heard, hearing] = random.next() < 0.5 ? parts : ([parts[1], parts[0]] as const)
      return { shape, cuts: oneWay(hearing, heard), described: `${names(heard)} → ${names(hearing)}` }
    }
    case 'bridge': {
      const [bridge, ...others] = order
      const half = Math.floor(others.length / 2)
      const [left, right] = [others.slice(0, half), others.slice(half)]
      const cuts = [...oneWay(left, right), ...oneWay(right, left)]
      return { shape, cuts, described: `${names(left)} | ${bridge} | ${names(right)}` }
    }
    case 'majority-ring':
      return majorityRing(order)
  }
}

function apart(shape: PartitionShape, left: readonly string[], right: readonly string[]): Partition {
  const cuts = [...oneWay(left, right), ...oneWay(right, left)]
  return { shape, cuts, described: `${names(left)} | ${names(right)}` }
}

/**
 * Arranges the nodes in a ring, in which each node reaches just enough of its nearest neighbours to form a majority.
 */
function majorityRing(circle: readonly string[]): Partition {
  const count = circle.length
  const majority = Math.floor(count / 2) + 1
  // How many neighbours a node reaches on each side. It is the same on both sides, so that connectivity is symmetric.
  const reach = Math.ceil((majority - 1) / 2)
  const distance = (i: number, j: number) => Math.min((i - j + count) % count, (j - i + count) % count)
  const cuts = circle.flatMap((from, i) =>
    circle.flatMap((to, j) => (i !== j && distance(i, j) > reach ? [{ from, to }] : [])),
  )
  return { shape: 'majority-ring', cuts, described: `ring ${circle.join('–')}` }
}

const oneWay = (from: readonly string[], to: readonly string[]): Cut[] =>
  from.flatMap((sender) => to.map((receiver) => ({ from: sender, to: receiver })))

const names = (nodes: readonly string[]): string => [...nodes].sort().join(',')

function shuffle(nodes: readonly string[], random: Random): string[] {
  const shuffled = [...nodes]
  for (let i = shuffled.length - 1; i > 0; i--) {
    const j = random.integer(0, i)
    ;[shuffled[i], shuffled[j]] = [shuffled[j]!, shuffled[i]!]
  }
  return shuffled
}
