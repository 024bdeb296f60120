import type { HistoryValue } from '../event.ts'

/**
 * A shared stack that collects list elements during parsing, so that each finished list can be allocated at its exact
 * size. This saves memory: most lists have 3 elements, but an array that grows by `push` reserves room for 17.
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
