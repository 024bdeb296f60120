import type { Order, Position } from './order.ts'

export interface Ranked<Row> {
  readonly position: Position
  readonly row: Row
}

/** Keeps the first `count` rows of an order. It holds at most twice that many in memory. */
export class FirstRows<Row> {
  readonly #order: Order
  readonly #count: number
  readonly #after: Position | undefined
  readonly #found: Ranked<Row>[] = []
  #cutoff: Position | undefined

  /** Ignores the rows up to and including `after`, and those beyond `cutoff`. */
  constructor(
    order: Order,
    count: number,
    { after, cutoff }: { readonly after?: Position | undefined; readonly cutoff?: Position | undefined },
  ) {
    this.#order = order
    this.#count = count
    this.#after = after
    this.#cutoff = cutoff
  }

  add(position: Position, row: Row): void {
    if (this.#cutoff !== undefined && this.#order.compare(position, this.#cutoff) > 0) return
    if (this.#after !== undefined && this.#order.compare(position, this.#after) <= 0) return
    if (this.#found.push({ position, row }) >= 2 * this.#count) this.#trim()
  }

  sorted(): readonly Ranked<Row>[] {
    this.#trim()
    return this.#found
  }

  /** The position beyond which no row can be among the first. Undefined until `count` rows have been found. */
  cutoff(): Position | undefined {
    this.#trim()
    return this.#cutoff
  }

  #trim(): void {
    this.#found.sort((a, b) => this.#order.compare(a.position, b.position)).splice(this.#count)
    this.#cutoff = this.#found[this.#count - 1]?.position ?? this.#cutoff
  }
}
