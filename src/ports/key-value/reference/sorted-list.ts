const CHUNK_ITEMS_MAX = 128

/** A position in a sorted list: false for the items before it, and true from there on. */
export type Bound<Item> = (item: Item) => boolean

/**
 * A sorted set, stored in small immutable chunks. A change copies one chunk, and a snapshot shares the chunks with the
 * list, so neither touches every item.
 */
export class SortedList<Item> {
  readonly #compare: (left: Item, right: Item) => number
  /** No chunk is empty. */
  readonly #chunks: (readonly Item[])[] = []

  constructor(compare: (left: Item, right: Item) => number) {
    this.#compare = compare
  }

  /** Makes this empty list a copy of another. */
  copyFrom(other: SortedList<Item>): this {
    this.#chunks.push(...other.#chunks)
    return this
  }

  /** Returns the first item from a bound on, by default the first of all. */
  first(from: Bound<Item> = () => true): Item | undefined {
    const chunk = this.#chunks[this.#chunkIndex(from)]
    return chunk?.[firstIndex(chunk, from)]
  }

  /** Adds an item, which must not be equal to one in the list. */
  add(item: Item): void {
    this.#splice(item, 0, [item])
  }

  /** Removes an item, which must be in the list. */
  delete(item: Item): void {
    this.#splice(item, 1, [])
  }

  /** Iterates over the items in [from, to) as they are at the call. Later changes of the list are not visible. */
  between(from: Bound<Item>, to: Bound<Item>, reverse = false): Iterable<Item> {
    const chunks = this.#chunks.slice(this.#chunkIndex(from), this.#chunkIndex(to) + 1)
    return (function* () {
      for (const chunk of reverse ? chunks.reverse() : chunks) {
        const items = chunk.slice(firstIndex(chunk, from), firstIndex(chunk, to))
        yield* reverse ? items.reverse() : items
      }
    })()
  }

  #splice(at: Item, deleteCount: number, added: readonly Item[]): void {
    const bound: Bound<Item> = (item) => this.#compare(item, at) >= 0
    const index = Math.max(0, Math.min(this.#chunkIndex(bound), this.#chunks.length - 1))
    const before = this.#chunks[index] ?? []
    const chunk = before.toSpliced(firstIndex(before, bound), deleteCount, ...added)
    const half = CHUNK_ITEMS_MAX / 2
    if (chunk.length === 0) this.#chunks.splice(index, 1)
    else if (chunk.length <= CHUNK_ITEMS_MAX) this.#chunks[index] = chunk
    else this.#chunks.splice(index, 1, chunk.slice(0, half), chunk.slice(half))
  }

  #chunkIndex(bound: Bound<Item>): number {
    return firstIndex(this.#chunks, (chunk) => bound(chunk[chunk.length - 1]!))
  }
}

/** Finds the index of a bound in a sorted array, by binary search. */
export function firstIndex<Item>(items: readonly Item[], bound: Bound<Item>): number {
  let low = 0
  let high = items.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (bound(items[middle]!)) high = middle
    else low = middle + 1
  }
  return low
}
