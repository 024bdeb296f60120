/** An item's place in a `LinkedList`. Only the list writes it. */
export interface Link<Item> {
  readonly item: Item
  previous: Link<Item> | undefined
  next: Link<Item> | undefined
}

/**
 * Items in the order in which they were added, such as the jobs in flight. It avoids the cost of `Set` that `IndexedSet`
 * describes, for callers that need the order.
 */
export class LinkedList<Item> {
  #first: Link<Item> | undefined
  #last: Link<Item> | undefined

  get isEmpty(): boolean {
    return this.#first === undefined
  }

  add(item: Item): Link<Item> {
    const link: Link<Item> = { item, previous: this.#last, next: undefined }
    if (this.#last === undefined) this.#first = link
    else this.#last.next = link
    return (this.#last = link)
  }

  /** Takes a result of this list's `add`. A second call has no effect. */
  delete(link: Link<Item>): void {
    if (!this.#has(link)) return
    const { previous, next } = link
    if (previous === undefined) this.#first = next
    else previous.next = next
    if (next === undefined) this.#last = previous
    else next.previous = previous
    // A deleted link that waits for a major garbage collection must not keep its neighbours alive.
    link.previous = link.next = undefined
  }

  /** Skips the items that are deleted or added meanwhile. */
  *[Symbol.iterator](): Generator<Item> {
    const links: Link<Item>[] = []
    for (let link = this.#first; link !== undefined; link = link.next) links.push(link)
    for (const link of links) if (this.#has(link)) yield link.item
  }

  #has(link: Link<Item>): boolean {
    return link.previous !== undefined || link === this.#first
  }
}
