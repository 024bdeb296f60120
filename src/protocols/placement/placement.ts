import { described } from '../../foundation/described.ts'
import { DureError } from '../../foundation/errors.ts'
import { hashText } from './hash.ts'
import type { PlacedNode } from './nodes.ts'
import { placeNextReplica, SLOTS, type SlotTable } from './place-slots.ts'

/** What is placed: a key of the user's own. A number stands for its text, so that `7` and `'7'` lie together. */
export type PlacedId = string | number | bigint

/** Where everything lies with one set of nodes. It never changes. */
export class Placement {
  readonly nodes: readonly PlacedNode[]
  readonly #names: readonly string[]
  /** One for each copy that was asked for so far. */
  readonly #tables: SlotTable[] = []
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

  /** Those of the first copies, made when they are needed. */
  tables(copies: number): readonly SlotTable[] {
    if (copies > 0 && copies === this.#tables.length) return this.#tables
    this.#checkReplicaCount(copies)
    while (this.#tables.length < copies) this.advance(copies)
    return this.#tables.slice(0, copies)
  }

  /** Does one of the `STEPS_PER_REPLICA` steps of the next table, unless the tables for so many copies are there. */
  advance(copies: number): void {
    if (this.#tables.length >= copies) return
    this.#unfinished ??= placeNextReplica(this.nodes, this.#tables)
    const { done, value } = this.#unfinished.next()
    if (!done) return
    this.#tables.push(value)
    this.#unfinished = undefined
  }

  #checkReplicaCount(copies: number): void {
    if (!Number.isInteger(copies) || copies < 1) {
      throw new DureError('invalid', `${described(copies)} copies were asked for: give a whole number from 1`)
    }
    if (copies > this.nodes.length) {
      const there = this.nodes.length === 1 ? 'is 1 node' : `are ${this.nodes.length} nodes`
      throw new DureError(
        'invalid',
        `${copies} copies were asked for, and there ${there}: add nodes, or ask for fewer copies`,
      )
    }
  }
}

export function slotOf(id: PlacedId): number {
  return hashText(typeof id === 'string' ? id : idToString(id)) & (SLOTS - 1)
}

function idToString(id: unknown): string {
  if (typeof id === 'bigint' || Number.isFinite(id)) return String(id)
  throw new DureError('invalid', `found ${described(id)} in place of an id: give a text or a number`)
}
