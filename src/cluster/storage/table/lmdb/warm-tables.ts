const WARM_BYTES_MAX = 96 << 20

interface WarmTable {
  /** Drops the in-memory rows that are also in LMDB. */
  cool(): void
}

/**
 * Bounds the rows that all tables of a node keep in memory after a flush. The least recently flushed table is evicted
 * first.
 */
export class WarmTables {
  readonly #sizes = new Map<WarmTable, number>()
  #sizeBytes = 0

  flushed(table: WarmTable, sizeBytes: number): void {
    this.#forget(table)
    this.#sizeBytes += sizeBytes
    for (const oldest of this.#sizes.keys()) {
      if (this.#sizeBytes <= WARM_BYTES_MAX) break
      this.#forget(oldest)
      oldest.cool()
    }
    this.#sizes.set(table, sizeBytes)
  }

  #forget(table: WarmTable): void {
    this.#sizeBytes -= this.#sizes.get(table) ?? 0
    this.#sizes.delete(table)
  }
}
