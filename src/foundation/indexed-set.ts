/** An item says where it stands, so that it is found without a search. */
export interface Indexed {
  /** -1 while it is in no set. Written by the set alone. */
  setIndex: number
}

/**
 * A set of what comes and goes thousands of times a second, such as open calls. In no order.
 *
 * V8 keeps the tables that a `Set` has grown out of until the next major collection, with everything that stood in them. Of short calls many
 * would outlive their end by seconds, and the garbage collector would copy them again and again.
 */
export class IndexedSet<Item extends Indexed> {
  readonly #items: Item[] = []

  get size(): number {
    return this.#items.length
  }

  add(item: Item): void {
    item.setIndex = this.#items.push(item) - 1
  }

  /** Whether it was there. */
  delete(item: Item): boolean {
    const { setIndex: place } = item
    if (place === -1) return false
    const last = this.#items.pop()!
    if (last !== item) {
      this.#items[place] = last
      last.setIndex = place
    }
    item.setIndex = -1
    return true
  }

  /** All that are there now: each may be deleted meanwhile. */
  all(): readonly Item[] {
    return [...this.#items]
  }
}
