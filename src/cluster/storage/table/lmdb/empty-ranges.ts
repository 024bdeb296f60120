import { compareBytes, concatBytes } from '../../../../foundation/bytes.ts'

/** Maximum number of remembered empty key ranges. At this limit all are forgotten, and later scans find them again. */
const RANGES_MAX = 16_384

const ZERO = Uint8Array.of(0)

interface EmptyRange {
  readonly from: Uint8Array
  readonly to: Uint8Array
}

/**
 * Key ranges of a table's latest state that are known to have no live row. A scan records them, and later scans jump over them.
 * Forgetting a range is always safe.
 */
export class EmptyRanges {
  /** The empty ranges, sorted by key. No two overlap or touch. */
  #ranges: EmptyRange[] = []
  #revision = 0

  /**
   * A counter that increases with every put. A scan checks it to make sure that a range it found empty is still empty.
   */
  get revision(): number {
    return this.#revision
  }

  /** Returns the end of the empty range that contains `key`, if there is one. */
  endOf(key: Uint8Array): Uint8Array | undefined {
    return this.#ranges[this.#indexOf(key)]?.to
  }

  /** Whether [from, to) is known to have no live row. */
  covers(from: Uint8Array, to: Uint8Array): boolean {
    const end = this.endOf(from)
    return end !== undefined && compareBytes(to, end) <= 0
  }

  /** Records that no live row is between `from` and `last`, both included. */
  addThrough(from: Uint8Array, last: Uint8Array): void {
    this.add(from, successor(last))
  }

  /** Records that [from, to) has no live row. */
  add(from: Uint8Array, to: Uint8Array): void {
    if (compareBytes(from, to) >= 0) return
    if (this.#ranges.length >= RANGES_MAX) this.#ranges = []
    const ranges = this.#ranges
    const added = { from: new Uint8Array(from) as Uint8Array, to: new Uint8Array(to) as Uint8Array }
    let first = this.#countStartingUpTo(from)
    if (first > 0 && compareBytes(ranges[first - 1]!.to, from) >= 0) added.from = ranges[--first]!.from
    const end = this.#countStartingUpTo(added.to)
    if (end > first && compareBytes(ranges[end - 1]!.to, added.to) > 0) added.to = ranges[end - 1]!.to
    ranges.splice(first, end - first, added)
  }

  /** Must be called for every put. Splits the range that contains the key. */
  exclude(key: Uint8Array): void {
    this.#revision++
    const at = this.#indexOf(key)
    if (at === -1) return
    if (this.#ranges.length >= RANGES_MAX) return this.clear()
    const { from, to } = this.#ranges[at]!
    const parts = [
      { from, to: new Uint8Array(key) },
      { from: successor(key), to },
    ]
    this.#ranges.splice(at, 1, ...parts.filter((part) => compareBytes(part.from, part.to) < 0))
  }

  clear(): void {
    this.#revision++
    this.#ranges = []
  }

  #indexOf(key: Uint8Array): number {
    const at = this.#countStartingUpTo(key) - 1
    return at >= 0 && compareBytes(key, this.#ranges[at]!.to) < 0 ? at : -1
  }

  #countStartingUpTo(key: Uint8Array): number {
    let low = 0
    let high = this.#ranges.length
    while (low < high) {
      const middle = (low + high) >> 1
      if (compareBytes(this.#ranges[middle]!.from, key) <= 0) low = middle + 1
      else high = middle
    }
    return low
  }
}

const successor = (key: Uint8Array): Uint8Array => concatBytes([key, ZERO])
