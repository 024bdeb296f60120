import { hash } from 'node:crypto'
import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import type { PlacedNode } from './nodes.ts'
import { checkReplicaCount, idText, type PlacedId } from './placement.ts'

/** More points would block the event loop for seconds at each change of the nodes. */
const POINTS_MAX = 250_000

/** One virtual node. */
export interface Point {
  /** An MD5 digest in hexadecimal, whose order as text is its order as a number. */
  readonly position: string
  readonly node: PlacedNode
}

/** The position of an ID, or of the label of a point, on the circle. */
export const positionOf = (id: PlacedId): string => hash('md5', idText(id))

/** The immutable points of one set of nodes on the circle of MD5 digests. */
export class VirtualNodes {
  readonly nodes: readonly PlacedNode[]
  /** In clockwise order. */
  readonly points: readonly Point[]
  /** The number of nodes in each zone. Nodes without zones count as one zone. */
  readonly #zoneSizes = new Map<string | undefined, number>()

  constructor(nodes: readonly PlacedNode[], virtualNodes: number) {
    const counts = countPoints(nodes, virtualNodes)
    this.nodes = nodes
    this.points = nodes
      .flatMap((node, at) =>
        Array.from({ length: counts[at]! }, (_, i) => ({ position: positionOf(`${node.name}:${i}`), node })),
      )
      .sort((left, right) => (left.position < right.position ? -1 : 1))
    for (const { zone } of nodes) this.#zoneSizes.set(zone, (this.#zoneSizes.get(zone) ?? 0) + 1)
  }

  nodeFor(id: PlacedId): string {
    return this.points[this.#indexAfter(id)]!.node.name
  }

  nodesFor(id: PlacedId, copies: number): string[] {
    checkReplicaCount(copies, this.nodes.length)
    const start = this.#indexAfter(id)
    const chosen = new Set<PlacedNode>()
    // Each round gives every zone one more replica. Without zones, a round is one step to the next distinct node.
    for (let round = 0; chosen.size < copies; round++) {
      const zones = new Set<string | undefined>()
      for (const [zone, size] of this.#zoneSizes) if (size > round) zones.add(zone)
      for (let at = start; zones.size > 0 && chosen.size < copies; at++) {
        const { node } = this.points[at % this.points.length]!
        if (!chosen.has(node) && zones.delete(node.zone)) chosen.add(node)
      }
    }
    return [...chosen].map(({ name }) => name)
  }

  /** The index of the first point clockwise from the ID's position. */
  #indexAfter(id: PlacedId): number {
    const position = positionOf(id)
    let [low, high] = [0, this.points.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.points[middle]!.position > position) high = middle
      else low = middle + 1
    }
    return low % this.points.length
  }
}

function countPoints(nodes: readonly PlacedNode[], virtualNodes: number): number[] {
  const counts = nodes.map(({ weight }) => Math.round(virtualNodes * weight))
  const lightest = nodes[counts.indexOf(0)]
  if (lightest !== undefined) {
    throw new DureError(
      'invalid',
      `${described(lightest.name)} would have no point on the ring, with the weight ${lightest.weight} and ${virtualNodes} virtual nodes: raise either`,
    )
  }
  const total = counts.reduce((sum, count) => sum + count)
  if (total > POINTS_MAX) {
    throw new DureError(
      'invalid',
      `a hash ring has at most ${POINTS_MAX} points, and these nodes would have ${total}: lower virtualNodes (${virtualNodes}) or the weights`,
    )
  }
  return counts
}
