/** An item that stores its own index, so that it can be deleted without a search. */
export interface Indexed {
  /** The item's position in its set's array, or -1 while it is in no set. Only the set writes it. */
  setIndex: number
}

/**
 * An unordered set for items that are added and deleted thousands of times a second, such as open calls.
 *
 * It replaces the built-in `Set`, for which V8 keeps outgrown hash tables, with all their items, until the next major
 * collection. Many finished calls would then be retained for seconds, and the garbage collector would copy them
 * repeatedly.
 */
export class IndexedSet<Item extends Indexed> {
  readonly #items: Item[] = []

  get size(): number {
    return this.#items.length
  }

  add(item: Item): void {
    item.setIndex = this.#items.push(item) - 1
  }

  /** Returns whether the item was in the set. */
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

  /** A copy of the items, so that the caller may delete them while iterating. */
  all(): readonly Item[] {
    return [...this.#items]
  }
}
