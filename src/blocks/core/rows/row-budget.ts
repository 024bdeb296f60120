/**
 * What one scrape may read, shared among things of which nobody knows how long they are: what one of them does not need is left for those after it.
 */
export class Allowance {
  #rows: number
  #things: number

  constructor(rows: number, things: number) {
    this.#rows = rows
    this.#things = things
  }

  /** How many rows the next one may take, `most` at most. */
  next(most: number): number {
    return Math.max(1, Math.min(most, Math.floor(this.#rows / Math.max(1, this.#things--))))
  }

  took(rows: number): void {
    this.#rows -= rows
  }
}
