import { equalBytes, prefixEnd } from '../../../foundation/bytes.ts'
import { IntervalIndex } from './interval-index.ts'
import { WatchedRange } from './watcher.ts'

/**
 * Finds the watched ranges that contain a key without checking each one: single keys with a map, prefixes with one map
 * per length, and other ranges with an interval index.
 *
 * ```ts
 * const range = ranges.take(from, to)
 * ranges.match(key, found)
 * ranges.release(range)
 * ```
 */
export class WatchedRanges {
  readonly #keys = new Map<string, WatchedRange>()
  /** The watched prefixes, indexed by length and then by prefix. */
  readonly #prefixes = new Map<number, Map<string, WatchedRange>>()
  readonly #others = new Map<string, WatchedRange>()
  readonly #intervals = new IntervalIndex<WatchedRange>()
  #count = 0

  /** The number of ranges ever created, which is also the number of the newest. */
  get count(): number {
    return this.#count
  }

  /** Returns the range object, which all watchers of the same range share. */
  take(from: Uint8Array, to: Uint8Array | undefined): WatchedRange {
    const { ranges, name } = this.#placeOf(from, to)
    let range = ranges.get(name)
    if (range === undefined) {
      // Copy the keys: they are views of a message, which would otherwise be retained whole.
      range = new WatchedRange(new Uint8Array(from), to && new Uint8Array(to), ++this.#count)
      ranges.set(name, range)
      if (ranges === this.#others) this.#intervals.add(range)
    }
    range.size++
    return range
  }

  release(range: WatchedRange): void {
    if (--range.size > 0) return
    const { ranges, name } = this.#placeOf(range.from, range.to)
    ranges.delete(name)
    if (ranges === this.#others) this.#intervals.remove(range)
    if (ranges.size === 0 && this.#prefixes.get(range.from.length) === ranges)
      this.#prefixes.delete(range.from.length)
  }

  /** Appends the ranges that contain `key` to `found`. */
  match(key: Uint8Array, found: WatchedRange[]): void {
    const name = asString(key)
    const exact = this.#keys.get(name)
    if (exact !== undefined) found.push(exact)
    for (const [length, ranges] of this.#prefixes) {
      if (length > name.length) continue
      const range = ranges.get(name.slice(0, length))
      if (range !== undefined) found.push(range)
    }
    this.#intervals.find(key, found)
  }

  #placeOf(
    from: Uint8Array,
    to: Uint8Array | undefined,
  ): { readonly ranges: Map<string, WatchedRange>; readonly name: string } {
    const name = asString(from)
    if (to !== undefined && isRightAfter(from, to)) return { ranges: this.#keys, name }
    const end = prefixEnd(from)
    if (end === undefined ? to === undefined : to !== undefined && equalBytes(end, to)) {
      let ranges = this.#prefixes.get(from.length)
      if (ranges === undefined) this.#prefixes.set(from.length, (ranges = new Map()))
      return { ranges, name }
    }
    return { ranges: this.#others, name: `${from.length} ${name}${to === undefined ? '' : asString(to)}` }
  }
}

/** Whether `to` is the immediate successor of `from`, so that the range holds only `from`. */
const isRightAfter = (from: Uint8Array, to: Uint8Array): boolean =>
  to.length === from.length + 1 && to[from.length] === 0 && equalBytes(from, to.subarray(0, from.length))

/** Converts bytes to a Latin-1 string, with one character per byte. */
const asString = (bytes: Uint8Array): string =>
  String.fromCharCode.apply(undefined, bytes as unknown as number[])
