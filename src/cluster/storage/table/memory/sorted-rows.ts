import { compareBytes, equalBytes } from '../../../../foundation/bytes.ts'
import type { Row, RowChange } from '../table.ts'

/** Rows in one array, sorted by key. A simulated table is small, and is scanned and copied very often. */
export class SortedRows {
  #rows: Row[]

  /** Starts as an independent copy of `others`. */
  constructor(others?: SortedRows) {
    this.#rows = others === undefined ? [] : others.#rows.slice()
  }

  get(key: Uint8Array): Uint8Array | undefined {
    const at = this.#firstFrom(key)
    return this.#has(at, key) ? this.#rows[at]!.value : undefined
  }

  change({ key, value }: RowChange): void {
    const at = this.#firstFrom(key)
    const replaced = this.#has(at, key) ? 1 : 0
    if (value === undefined) this.#rows.splice(at, replaced)
    else this.#rows.splice(at, replaced, { key, value })
  }

  /** Rows in [from, to), in order or backwards. */
  scan(from: Uint8Array, to: Uint8Array | undefined, reverse = false): Row[] {
    const found = this.#rows.slice(this.#firstFrom(from), to && this.#firstFrom(to))
    return reverse ? found.reverse() : found
  }

  clear(): void {
    this.#rows = []
  }

  #has(at: number, key: Uint8Array): boolean {
    return at < this.#rows.length && equalBytes(this.#rows[at]!.key, key)
  }

  #firstFrom(key: Uint8Array): number {
    let low = 0
    let high = this.#rows.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (compareBytes(this.#rows[middle]!.key, key) < 0) low = middle + 1
      else high = middle
    }
    return low
  }
}
