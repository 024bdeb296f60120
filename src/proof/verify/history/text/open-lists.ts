import type { HistoryValue } from '../event.ts'

/**
 * A stack of the elements of nested lists that are being read, so that each list is allocated at its exact
 * size. Most have three elements, but an array that grows by pushing reserves room for seventeen.
 */
export class OpenLists {
  readonly #elements: HistoryValue[] = []
  #length = 0

  /** Marks the start of a list, to pass to `take`. */
  mark(): number {
    return this.#length
  }

  push(element: HistoryValue): void {
    this.#elements[this.#length++] = element
  }

  /** Removes and returns the elements pushed since the mark. */
  take(mark: number): HistoryValue[] {
    const elements = this.#elements.slice(mark, this.#length)
    this.#length = mark
    return elements
  }
}
