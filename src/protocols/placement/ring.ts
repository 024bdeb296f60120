import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import { type RingNode, readNodes } from './nodes.ts'
import { type PlacedId, Placement } from './placement.ts'
import type { VirtualNodes } from './virtual-nodes.ts'

/** A replica of an ID that must move to another node because the ring's nodes changed. */
export interface Move<Id extends PlacedId = PlacedId> {
  readonly id: Id
  /** The node that held the replica before the change. */
  readonly from: string
  readonly to: string
}

/**
 * Consistent hashing: maps each ID to a node, for databases, caches or workers that do not coordinate with each other.
 *
 * ```ts
 * const shards = ring(['db-1', 'db-2', 'db-3'])
 * const database = databases[shards.nodeFor(user.id)]
 * ```
 *
 * The result depends only on the names, weights and zones of the nodes. It is the same in every process and every
 * version of Dure, in whatever order the nodes are listed.
 *
 * @throws {DureError} `invalid` when a node is named twice, or a weight or zone is invalid.
 */
export function ring(nodes: readonly (string | RingNode)[]): Ring {
  return new Ring(placed(nodes), placed)
}

/**
 * Creates the placement for these nodes. It computes the first replica's slot-to-node table now, so that no lookup has
 * to.
 */
function placed(nodes: readonly (string | RingNode)[]): Placement {
  const placement = new Placement(readNodes(nodes))
  placement.tables(1)
  return placement
}

/** Where the IDs are for one set of nodes. */
type Assignment = Placement | VirtualNodes
type Assign = (nodes: readonly (string | RingNode)[]) => Assignment

/** A consistent hash ring. Create one with `ring` or `hashRing`. */
export class Ring {
  readonly #assign: Assign
  #now: Assignment
  #before: Assignment

  /** @internal */
  constructor(first: Assignment, assign: Assign) {
    this.#assign = assign
    this.#now = first
    this.#before = first
  }

  /** The nodes sorted by name, in the form that `ring` accepts. */
  get nodes(): readonly RingNode[] {
    return this.#now.nodes.map(({ name, weight, zone }) => ({
      name,
      ...(weight === 1 ? {} : { weight }),
      ...(zone === undefined ? {} : { zone }),
    }))
  }

  /** The node that owns this ID; the first of `nodesFor`. */
  nodeFor(id: PlacedId): string {
    return this.#now.nodeFor(id)
  }

  /** The preference list of an ID: `copies` distinct nodes, in different zones if there are enough. */
  nodesFor(id: PlacedId, copies: number): string[] {
    return this.#now.nodesFor(id, copies)
  }

  /**
   * Adds nodes. They take their share of IDs from all existing nodes. With `ring`, a few IDs may also move between
   * existing nodes, to keep the load even.
   */
  add(...nodes: readonly (string | RingNode)[]): void {
    this.update([...this.#now.nodes, ...nodes])
  }

  /** Removes nodes. Their IDs are distributed over all others. */
  remove(...names: readonly string[]): void {
    const known = this.#now.nodes.map(({ name }) => name)
    const unknown = names.find((name) => !known.includes(name))
    if (unknown !== undefined) {
      throw new DureError(
        'invalid',
        `${described(unknown)} is not in the ring, which has ${known.join(', ')}`,
      )
    }
    this.update(this.#now.nodes.filter(({ name }) => !names.includes(name)))
  }

  /** Replaces the set of nodes. Use it to change weights, or to make several changes at once. */
  update(nodes: readonly (string | RingNode)[]): void {
    const next = this.#assign(nodes)
    this.#before = this.#now
    this.#now = next
  }

  /** The moves that the last `add`, `remove` or `update` caused for the first `copies` replicas of these IDs. */
  moves<Id extends PlacedId>(ids: Iterable<Id>, copies = 1): Move<Id>[] {
    const moves: Move<Id>[] = []
    for (const id of ids) {
      const before = this.#before.nodesFor(id, copies)
      const now = this.#now.nodesFor(id, copies)
      const left = before.filter((node) => !now.includes(node))
      const joined = now.filter((node) => !before.includes(node))
      for (const [i, to] of joined.entries()) moves.push({ id, from: left[i]!, to })
    }
    return moves
  }

  /** How many of these IDs each node holds, counting the first `copies` replicas. */
  distribution(ids: Iterable<PlacedId>, copies = 1): Map<string, number> {
    const counts = new Map(this.#now.nodes.map(({ name }) => [name, 0]))
    for (const id of ids) {
      for (const node of this.#now.nodesFor(id, copies)) counts.set(node, counts.get(node)! + 1)
    }
    return counts
  }

  /**
   * The list of nodes, from which the same function rebuilds the ring: `ring(JSON.parse(JSON.stringify(shards)))`. Pass
   * `hashRing` the same `virtualNodes` again.
   */
  toJSON(): (string | RingNode)[] {
    return this.nodes.map((node) => (Object.keys(node).length === 1 ? node.name : node))
  }
}
