/** Keeps the most recent items in order, up to a fixed number. */
export class RingBuffer<Item> {
  readonly #size: number
  #items: Item[] = []
  /** The index of the oldest item, once the buffer is full. */
  #first = 0

  constructor(size: number) {
    this.#size = size
  }

  push(item: Item): void {
    if (this.#items.length < this.#size) {
      this.#items.push(item)
      return
    }
    this.#items[this.#first] = item
    this.#first = (this.#first + 1) % this.#size
  }

  get first(): Item | undefined {
    return this.#items[this.#first]
  }

  get last(): Item | undefined {
    return this.#items.at(this.#first - 1)
  }

  /** Collects items backwards from the newest, until `isNew` returns false. Returns them oldest first. */
  newest(isNew: (item: Item) => boolean): Item[] {
    const found: Item[] = []
    for (let back = 1; back <= this.#items.length; back++) {
      const item = this.#items.at(this.#first - back)!
      if (!isNew(item)) break
      found.push(item)
    }
    return found.reverse()
  }

  *[Symbol.iterator](): Generator<Item> {
    for (let i = 0; i < this.#items.length; i++) yield this.#items[(this.#first + i) % this.#items.length]!
  }
}
