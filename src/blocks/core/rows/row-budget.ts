const CONCURRENT_SCANS = 8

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

  /** Runs a scan for each item, several at a time, because their time is mostly latency. Each calls `spend`. */
  async map<Item, Result>(
    items: readonly Item[],
    max: number,
    scan: (item: Item, limit: number) => Promise<Result>,
  ): Promise<Result[]> {
    const results: Result[] = []
    for (let at = 0; at < items.length; at += CONCURRENT_SCANS) {
      const some = items.slice(at, at + CONCURRENT_SCANS)
      const limit = this.next(max)
      this.#scans -= some.length - 1
      results.push(...(await Promise.all(some.map((item) => scan(item, limit)))))
    }
    return results
  }

  spend(rows: number): void {
    this.#rows -= rows
  }
}
