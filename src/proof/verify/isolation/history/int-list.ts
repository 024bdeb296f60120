/**
 * A growable list of unboxed 32-bit integers.
 *
 * ```ts
 * const list = new IntList()
 * list.push(7)
 * list.toArray() // Int32Array [7]
 * ```
 */
export class IntList {
  /**
   * The backing array, exposed for hot paths. Only the first `length` entries are valid. `push` replaces the array when
   * it is full.
   */
  items: Int32Array
  length = 0

  constructor(capacity = 16) {
    this.items = new Int32Array(capacity)
  }

  push(item: number): void {
    if (this.length === this.items.length) {
      const grown = new Int32Array(this.length * 2)
      grown.set(this.items)
      this.items = grown
    }
    this.items[this.length++] = item
  }

  /** Returns a copy without unused capacity. */
  toArray(): Int32Array {
    return this.items.slice(0, this.length)
  }
}
