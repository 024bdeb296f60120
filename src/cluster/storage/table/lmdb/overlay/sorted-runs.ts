import type { RowAddress, RowArena } from './row-arena.ts'

/** Row addresses sorted by key, and for equal keys in insertion order. Immutable. */
export type SortedRun = Int32Array

/** The most rows sorted at once, which takes about a millisecond. */
const SORTED_ROWS_MAX = 4_096
const SORTED_KEY_BYTES_MAX = 128 << 10
/** The most rows merged at once, which takes about two milliseconds. */
const MERGED_ROWS_MAX = 32_768
/**
 * Large sorted runs are merged only when there are more runs than this; up to this number, searches are fast enough.
 * With a lower threshold, a run that grows row by row would be merged again on every scan.
 */
const RUNS_MIN = 16
/** Two runs with at most this many rows in total are always merged, which costs no more than a few scans of both. */
const FEW_ROWS = 64
/**
 * Maximum number of rows that `probeRange` checks one by one. Beyond that, a full scan is cheaper, because it jumps
 * over ranges known to hold only tombstones.
 */
const PROBED_ROWS_MAX = 256

/**
 * Keeps the rows of an arena in sorted runs, like an in-memory LSM tree (O'Neil, Cheng, Gawlick, O'Neil, *The
 * log-structured merge-tree*, 1996). New rows are sorted once they fill a run, or when a scan needs them. If there are
 * many runs, each scan merges two of them, so frequent scans keep the number of runs low. No single step takes long,
 * and a write-only workload pays 0.15 µs per new key.
 */
export class SortedRuns {
  readonly #rows: RowArena
  readonly #runs: SortedRun[] = []
  #added = new Int32Array(64)
  #addedCount = 0
  #addedKeyBytes = 0

  constructor(rows: RowArena) {
    this.#rows = rows
  }

  /** Adds the newest row of the arena. */
  add(address: RowAddress, keyBytes: number): void {
    if (this.#addedCount === this.#added.length) {
      const larger = new Int32Array(2 * this.#addedCount)
      larger.set(this.#added)
      this.#added = larger
    }
    this.#added[this.#addedCount++] = address
    this.#addedKeyBytes += keyBytes
    if (this.#addedCount === SORTED_ROWS_MAX || this.#addedKeyBytes >= SORTED_KEY_BYTES_MAX) this.#sortAdded()
  }

  /** The runs that cover all current rows, oldest first. */
  runs(): readonly SortedRun[] {
    if (this.#addedCount > 0) {
      this.#sortAdded()
      // Sorting has just added a run, so merge one extra time. With only one merge per scan, the number of runs would
      // never fall while writes and scans alternate.
      this.#mergeSome()
    }
    this.#mergeSome()
    return [...this.#runs]
  }

  #sortAdded(): void {
    const run = this.#added.slice(0, this.#addedCount)
    this.#addedCount = 0
    this.#addedKeyBytes = 0
    sortByKey(this.#rows, run, 0)
    this.#runs.push(run)
  }

  /** Merges the two adjacent runs with the smallest total size, if they are small enough. */
  #mergeSome(): void {
    const runs = this.#runs
    const rowsMax = runs.length <= RUNS_MIN ? FEW_ROWS : MERGED_ROWS_MAX
    let at = 0
    let least = Number.POSITIVE_INFINITY
    for (let i = 1; i < runs.length; i++) {
      const together = runs[i - 1]!.length + runs[i]!.length
      // Do not merge a small new run into a much larger one. Otherwise every scan would cost as much as rewriting the
      // large run.
      const isUneven = together > FEW_ROWS && runs[i - 1]!.length > 2 * runs[i]!.length
      if (isUneven || together >= least) continue
      at = i
      least = together
    }
    if (least <= rowsMax) runs.splice(at - 1, 2, merge(this.#rows, runs[at - 1]!, runs[at]!))
  }
}

/**
 * Yields the newest row of each key in [key, end), in key order. `runs` must be oldest first. A run with no rows in the
 * range, which is usual for a small range, costs only one binary search.
 *
 * This is a k-way merge with a heap (Knuth, *The Art of Computer Programming* 3, 5.4.1).
 */
export function* inOrder(
  rows: RowArena,
  runs: readonly SortedRun[],
  key: Uint8Array,
  end?: Uint8Array,
): Generator<RowAddress, void, undefined> {
  const heap: Head[] = []
  const isOver = (run: SortedRun, at: number): boolean =>
    at === run.length || (end !== undefined && rows.compareKey(run[at]!, end) >= 0)
  for (let age = 0; age < runs.length; age++) {
    const run = runs[age]!
    const at = lowerBound(rows, run, key)
    if (!isOver(run, at)) heap.push({ run, age, at })
  }
  const isBefore = (left: Head, right: Head): boolean => {
    const order = rows.compare(left.run[left.at]!, right.run[right.at]!)
    // For equal keys, the newer run comes first.
    return order === 0 ? left.age > right.age : order < 0
  }
  for (let i = (heap.length >> 1) - 1; i >= 0; i--) sink(heap, i, isBefore)
  let last: RowAddress | undefined
  while (heap.length > 0) {
    const head = heap[0]!
    const { run } = head
    let address = run[head.at++]!
    // Within a run, the newest row of a key comes last.
    while (head.at < run.length && rows.compare(address, run[head.at]!) === 0) address = run[head.at++]!
    if (isOver(run, head.at)) {
      const moved = heap.pop()!
      if (heap.length > 0) heap[0] = moved
    }
    sink(heap, 0, isBefore)
    if (last !== undefined && rows.compare(last, address) === 0) continue
    last = address
    yield address
  }
}

/** What a key range of an overlay holds. */
export type RangeContents = 'nothing' | 'only-tombstones' | 'maybe-live-rows'

/**
 * A quick check for a live row in [key, end). It does not merge the sorted runs, so it costs a fraction of `inOrder`.
 * It gives up and returns `maybe-live-rows` after `PROBED_ROWS_MAX` rows.
 */
export function probeRange(
  rows: RowArena,
  runs: readonly SortedRun[],
  key: Uint8Array,
  end: Uint8Array,
): RangeContents {
  let probed = 0
  for (const run of runs) {
    for (let at = lowerBound(rows, run, key); at < run.length && rows.compareKey(run[at]!, end) < 0; at++)
      if (rows.isLive(run[at]!) || ++probed > PROBED_ROWS_MAX) return 'maybe-live-rows'
  }
  return probed === 0 ? 'nothing' : 'only-tombstones'
}

/** Like `inOrder`, but yields the rows before `key`, or all if it is undefined, in descending order. */
export function* inReverse(
  rows: RowArena,
  runs: readonly SortedRun[],
  key: Uint8Array | undefined,
): Generator<RowAddress, void, undefined> {
  const heap: Head[] = []
  for (const [age, run] of runs.entries()) {
    const at = (key === undefined ? run.length : lowerBound(rows, run, key)) - 1
    if (at >= 0) heap.push({ run, age, at })
  }
  const isBefore = (left: Head, right: Head): boolean => {
    const order = rows.compare(left.run[left.at]!, right.run[right.at]!)
    return order === 0 ? left.age > right.age : order > 0
  }
  for (let i = (heap.length >> 1) - 1; i >= 0; i--) sink(heap, i, isBefore)
  let last: RowAddress | undefined
  while (heap.length > 0) {
    const head = heap[0]!
    // Going backwards, the first row found for a key is its newest in this sorted run. Its older rows are skipped
    // below.
    const address = head.run[head.at--]!
    if (head.at < 0) {
      const end = heap.pop()!
      if (heap.length > 0) heap[0] = end
    }
    sink(heap, 0, isBefore)
    if (last !== undefined && rows.compare(last, address) === 0) continue
    last = address
    yield address
  }
}

interface Head {
  readonly run: SortedRun
  /** The run's sequence number; a larger one is newer. */
  readonly age: number
  at: number
}

function sink(heap: Head[], from: number, isBefore: (left: Head, right: Head) => boolean): void {
  for (let i = from; ;) {
    let child = 2 * i + 1
    if (child >= heap.length) return
    if (child + 1 < heap.length && isBefore(heap[child + 1]!, heap[child]!)) child++
    const [above, below] = [heap[i]!, heap[child]!]
    if (!isBefore(below, above)) return
    heap[i] = below
    heap[child] = above
    i = child
  }
}

function lowerBound(rows: RowArena, run: SortedRun, key: Uint8Array): number {
  let low = 0
  let high = run.length
  while (low < high) {
    const middle = (low + high) >> 1
    if (rows.compareKey(run[middle]!, key) < 0) low = middle + 1
    else high = middle
  }
  return low
}

function merge(rows: RowArena, older: SortedRun, newer: SortedRun): SortedRun {
  const merged = new Int32Array(older.length + newer.length)
  let i = 0
  let j = 0
  for (let at = 0; at < merged.length; at++) {
    const takesOlder = j === newer.length || (i < older.length && rows.compare(older[i]!, newer[j]!) <= 0)
    merged[at] = takesOlder ? older[i++]! : newer[j++]!
  }
  return merged
}

/** The number of key bytes that one sorting pass compares. */
const PIECE_BYTES = 5
/**
 * The radix for packing key bytes into a sortable number: 256 byte values, plus one for the end of the key. Five such
 * digits and a row's position in the run fit in an integer below 2^53.
 */
const SYMBOLS = 257

/**
 * Sorts `run`, which is in insertion order and whose keys share their first `skip` bytes. A native numeric sort is many
 * times faster than a comparator, so the bytes after the common prefix are packed into numbers, five at a time.
 */
function sortByKey(rows: RowArena, run: Int32Array, skip: number): void {
  const { length } = run
  if (length < 2) return
  let common = rows.keyBytes(run[0]!)
  for (let i = 1; i < length; i++) common = rows.commonBytes(run[0]!, run[i]!, skip, common)
  const numbers = new Float64Array(length)
  for (let i = 0; i < length; i++) numbers[i] = pieceOf(rows, run[i]!, common) * SORTED_ROWS_MAX + i
  numbers.sort()
  const before = run.slice()
  for (let i = 0; i < length; i++) run[i] = before[numbers[i]! % SORTED_ROWS_MAX]!
  // Ties are broken by the next five bytes, unless the keys have ended and are therefore equal.
  for (let first = 0; first < length;) {
    const piece = Math.floor(numbers[first]! / SORTED_ROWS_MAX)
    let end = first + 1
    while (end < length && Math.floor(numbers[end]! / SORTED_ROWS_MAX) === piece) end++
    if (end > first + 1 && piece % SYMBOLS !== 0)
      sortByKey(rows, run.subarray(first, end), common + PIECE_BYTES)
    first = end
  }
}

function pieceOf(rows: RowArena, address: RowAddress, from: number): number {
  let piece = 0
  for (let i = from; i < from + PIECE_BYTES; i++) piece = piece * SYMBOLS + rows.keyByte(address, i) + 1
  return piece
}
