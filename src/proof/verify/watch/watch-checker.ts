import { compareBytes, equalBytes, text } from '../../../foundation/bytes.ts'

/** One change, as it was committed or as a watch shows it. */
export interface WatchedChange {
  readonly key: Uint8Array
  /** Undefined for a deletion. */
  readonly value: Uint8Array | undefined
  /** The sequence number of the commit that made this change. All changes of one commit share it. */
  readonly version: number
  /** The 1-based position of this change within its commit. */
  readonly ordinal: number
}

/** A position in the stream of changes: just after the change with this commit index and ordinal. */
export interface WatchPosition {
  readonly index: number
  readonly ordinal: number
}

/**
 * Checks that one watch delivers exactly the committed changes of its range after its position, in order and
 * once each. The list of committed changes may grow during the check.
 *
 * ```ts
 * const checker = new WatchChecker(committed, { from, to }, place)
 * const problem = checker.shown(change) ?? checker.reached(place)
 * ```
 */
export class WatchChecker {
  readonly #committed: readonly WatchedChange[]
  readonly #from: Uint8Array
  readonly #to: Uint8Array | undefined
  /** An index into the committed changes. The watch has delivered every earlier change in its key range. */
  #next: number

  /**
   * `committed` lists the committed changes in commit order. The checker keeps this array, so append later changes to
   * it.
   */
  constructor(
    committed: readonly WatchedChange[],
    { from, to }: { readonly from: Uint8Array; readonly to?: Uint8Array | undefined },
    place: WatchPosition,
  ) {
    this.#committed = committed
    this.#from = from
    this.#to = to
    this.#next = firstAfter(committed, place)
  }

  /** Returns the problem with a delivered change, or undefined if it is the expected one. */
  shown(change: WatchedChange): string | undefined {
    const expected = this.#expected()
    const isSame =
      expected !== undefined &&
      expected.version === change.version &&
      expected.ordinal === change.ordinal &&
      equalBytes(expected.key, change.key) &&
      sameValue(expected.value, change.value)
    if (!isSame) return differs(expected, describe(change))
    this.#next++
    return undefined
  }

  /** Checks the watch's claim that it has delivered everything up to this position. */
  reached(place: WatchPosition): string | undefined {
    const expected = this.#expected()
    if (expected === undefined || isAfter(expected, place)) return undefined
    return differs(expected, `nothing more up to ${place.index}.${place.ordinal}`)
  }

  /** Whether the watcher has received every change committed in its range so far. */
  get isCaughtUp(): boolean {
    return this.#expected() === undefined
  }

  #expected(): WatchedChange | undefined {
    const committed = this.#committed
    while (this.#next < committed.length && !this.#isInRange(committed[this.#next]!.key)) this.#next++
    return committed[this.#next]
  }

  #isInRange(key: Uint8Array): boolean {
    return compareBytes(this.#from, key) <= 0 && (this.#to === undefined || compareBytes(key, this.#to) < 0)
  }
}

const isAfter = ({ version, ordinal }: WatchedChange, place: WatchPosition): boolean =>
  version > place.index || (version === place.index && ordinal > place.ordinal)

function firstAfter(changes: readonly WatchedChange[], place: WatchPosition): number {
  let low = 0
  let high = changes.length
  while (low < high) {
    const middle = (low + high) >> 1
    if (isAfter(changes[middle]!, place)) high = middle
    else low = middle + 1
  }
  return low
}

const sameValue = (left: Uint8Array | undefined, right: Uint8Array | undefined): boolean =>
  left === undefined || right === undefined ? left === right : equalBytes(left, right)

const differs = (expected: WatchedChange | undefined, shown: string): string =>
  `next is ${expected === undefined ? 'no change' : describe(expected)}, shown was ${shown}`

const describe = ({ key, value, version, ordinal }: WatchedChange): string =>
  `${value === undefined ? 'delete' : 'put'} ${text(key)} at ${version}.${ordinal}`
