import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import { hashText } from './hash.ts'
import type { PlacedNode } from './nodes.ts'
import { placeNextReplica, SLOTS, type SlotTable } from './place-slots.ts'

/** The ID to place. A number is converted to a string, so `7` and `'7'` map to the same node. */
export type PlacedId = string | number | bigint

/** The immutable assignment of hash slots, and therefore of IDs, to one set of nodes. */
export class Placement {
  readonly nodes: readonly PlacedNode[]
  readonly #names: readonly string[]
  /** The slot-to-node tables computed so far: one for the first replica, one for the second, and so on. */
  readonly #tables: SlotTable[] = []
  readonly #distinctSlots = new Map<number, readonly number[]>()
  #unfinished: Generator<undefined, SlotTable> | undefined

  constructor(nodes: readonly PlacedNode[]) {
    this.nodes = nodes
    this.#names = nodes.map(({ name }) => name)
  }

  nodeFor(id: PlacedId): string {
    const first = this.#tables[0] ?? this.tables(1)[0]!
    return this.#names[first[slotOf(id)]!]!
  }

  nodesFor(id: PlacedId, copies: number): string[] {
    const slot = slotOf(id)
    return this.tables(copies).map((table) => this.#names[table[slot]!]!)
  }

  /** Returns the slot-to-node tables of the first `copies` replicas, computing them on demand. */
  tables(copies: number): readonly SlotTable[] {
    if (copies > 0 && copies === this.#tables.length) return this.#tables
    checkReplicaCount(copies, this.nodes.length)
    while (this.#tables.length < copies) this.advance(copies)
    return this.#tables.slice(0, copies)
  }

  /** One slot for each distinct set of nodes that hold the `copies` replicas of a slot. */
  distinctSlots(copies: number): readonly number[] {
    if (!this.#distinctSlots.has(copies)) {
      const tables = this.tables(copies)
      const bits = this.nodes.map((_, node) => 1n << BigInt(node))
      const slots = new Map<bigint, number>()
      for (let slot = 0; slot < SLOTS; slot++) {
        let holders = 0n
        for (const table of tables) holders |= bits[table[slot]!]!
        slots.set(holders, slot)
      }
      this.#distinctSlots.set(copies, [...slots.values()])
    }
    return this.#distinctSlots.get(copies)!
  }

  /**
   * Does one small step of computing the slot-to-node tables, of which there is one per replica. Each table takes
   * `STEPS_PER_REPLICA` calls. Does nothing once `copies` tables exist.
   */
  advance(copies: number): void {
    if (this.#tables.length >= copies) return
    this.#unfinished ??= placeNextReplica(this.nodes, this.#tables)
    const { done, value } = this.#unfinished.next()
    if (!done) return
    this.#tables.push(value)
    this.#unfinished = undefined
  }
}

export function checkReplicaCount(copies: number, nodeCount: number): void {
  if (!Number.isInteger(copies) || copies < 1) {
    throw new DureError('invalid', `copies must be a whole number, 1 or more; got ${described(copies)}`)
  }
  if (copies > nodeCount) {
    const there = nodeCount === 1 ? 'is 1 node' : `are ${nodeCount} nodes`
    throw new DureError(
      'invalid',
      `${copies} copies were requested, and there ${there}: add nodes, or request fewer copies`,
    )
  }
}

export function slotOf(id: PlacedId): number {
  return hashText(idText(id)) & (SLOTS - 1)
}

export function idText(id: unknown): string {
  if (typeof id === 'string') return id
  if (typeof id === 'bigint' || Number.isFinite(id)) return String(id)
  throw new DureError('invalid', `an id must be a string or a number; got ${described(id)}`)
}
