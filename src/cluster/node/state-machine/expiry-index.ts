import { compareBytes } from '../../../foundation/bytes.ts'
import type { Table } from '../../storage/table/table.ts'
import { numberAt, space, systemRowKey } from './row.ts'

const end = new Uint8Array([space.expiry + 1])

/**
 * An index of the keys with a TTL, stored as rows ordered by expiry time. Every key may have one, so only the
 * position of the first row is kept in memory.
 */
export class ExpiryIndex {
  readonly #table: Table
  /**
   * A lower bound at which scans start. It is a row key rather than a time: removed rows stay as tombstones
   * until a flush, and keys with equal expiry times would otherwise be searched behind all earlier
   * tombstones.
   */
  #from = rowAt(0)
  /** The time of `#from`. No key expires earlier. `Infinity` if there is none. */
  #earliestMs = 0
  /** Whether a key expires at exactly `#earliestMs`. */
  #isExact = false

  constructor(table: Table) {
    this.#table = table
  }

  /** When the next key expires; `Infinity` if there is none. May read the table. */
  get nextExpiryMs(): number {
    if (!this.#isExact) {
      let first = rowAt(Number.POSITIVE_INFINITY)
      for (const row of this.#table.scan(this.#from, end)) {
        first = new Uint8Array(row.key)
        break
      }
      this.#beginAt(first)
      this.#isExact = true
    }
    return this.#earliestMs
  }

  /**
   * Scans immediately, because a later scan would make the table maintain a sort order that is otherwise
   * unneeded.
   */
  load(): void {
    this.#beginAt(rowAt(0))
    void this.nextExpiryMs
  }

  isDue(logTimeMs: number): boolean {
    return logTimeMs > this.#earliestMs && logTimeMs > this.nextExpiryMs
  }

  added(row: Uint8Array, expiresAtMs: number): void {
    if (expiresAtMs > this.#earliestMs) return
    if (compareBytes(row, this.#from) < 0) this.#beginAt(row)
    this.#isExact = true
  }

  removed(expiresAtMs: number): void {
    if (expiresAtMs === this.#earliestMs) this.#isExact = false
  }

  /** Returns copies of up to `max` index rows of expired keys. The caller must remove them. */
  takeExpired(logTimeMs: number, max: number): Uint8Array[] {
    const expired: Uint8Array[] = []
    // A key is still live at its expiry time, and the end of a scan is exclusive.
    const to = rowAt(logTimeMs)
    for (const row of this.#table.scan(this.#from, to)) {
      if (expired.length === max) break
      expired.push(new Uint8Array(row.key))
    }
    const last = expired.at(-1)
    this.#beginAt(expired.length === max && last !== undefined ? last : to)
    return expired
  }

  #beginAt(row: Uint8Array): void {
    this.#from = row
    this.#earliestMs = timeOf(row)
    this.#isExact = false
  }
}

const rowAt = (timeMs: number): Uint8Array => systemRowKey(space.expiry, timeMs)

const timeOf = (rowKey: Uint8Array): number => numberAt(rowKey, 1)
