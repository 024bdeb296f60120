/**
 * Divides a total row limit among several range scans of unknown length. What one scan leaves unused goes to the later
 * ones.
 */
export class RowBudget {
  #rows: number
  #scans: number

  constructor(rows: number, scans: number) {
    this.#rows = rows
    this.#scans = scans
  }

  /** The row limit of the next scan: at least 1, and at most `max`. */
  next(max: number): number {
    return Math.max(1, Math.min(max, Math.floor(this.#rows / Math.max(1, this.#scans--))))
  }

  spend(rows: number): void {
    this.#rows -= rows
  }
}
