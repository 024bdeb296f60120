import { assert } from '../../foundation/assert.ts'
import type { Term } from '../../foundation/ids.ts'
import type { Entry } from './entry.ts'
import { SettledEntries } from './settled-entries.ts'

/** An entry's size for all limits: its data plus a fixed overhead, so that empty entries also count. */
export const countedBytes = (data: Uint8Array): number => data.length + ENTRY_BYTES

const ENTRY_BYTES = 16

/**
 * The number of empty slots that `#recent` may accumulate at its front. They are removed once they exceed this number
 * and also make up over half of the array.
 */
const SLACK_MAX = 256

/**
 * The in-memory Raft log. It starts after the base: the last entry that was compacted or covered by a snapshot.
 *
 * Entries that were passed to the state machine are called "settled", and are stored more compactly (see
 * `SettledEntries`). They are committed, so they are never truncated.
 */
export class RaftLog {
  #baseIndex: number
  #baseTerm: Term
  #settled: SettledEntries
  /**
   * The entries that have not been moved to compact storage (`#settled`) yet. The array slots before `#recentHead` are
   * empty.
   */
  #recent: (Entry | undefined)[] = []
  #recentHead = 0
  #bytes = 0
  // Caches the last batch of entries that `cut` returned, with its first index and size. The same array can then serve
  // the local disk write and every follower that needs those entries.
  #cutFrom = 0
  #cut: readonly Entry[] = []
  #cutBytes = 0

  constructor(base: { readonly index: number; readonly term: Term }, entries: readonly Entry[]) {
    this.#baseIndex = base.index
    this.#baseTerm = base.term
    this.#settled = new SettledEntries(base.index + 1)
    this.append(entries)
  }

  get baseIndex(): number {
    return this.#baseIndex
  }

  get baseTerm(): Term {
    return this.#baseTerm
  }

  get lastIndex(): number {
    return this.#settled.next + this.#recent.length - this.#recentHead - 1
  }

  get lastTerm(): Term {
    return this.termAt(this.lastIndex)!
  }

  /** The size of all entries, by `countedBytes`. */
  get sizeBytes(): number {
    return this.#bytes
  }

  at(index: number): Entry {
    assert(index > this.#baseIndex && index <= this.lastIndex, 'an entry that is asked for is in the log')
    return index < this.#settled.next ? this.#settled.at(index) : this.#recentAt(index)
  }

  /**
   * Returns the term of the entry at `index`; undefined if it is before the last compacted entry, or after the end of
   * the log.
   */
  termAt(index: number): Term | undefined {
    if (index === this.#baseIndex) return this.#baseTerm
    if (index < this.#baseIndex || index > this.lastIndex) return undefined
    return index < this.#settled.next ? this.#settled.termAt(index) : this.#recentAt(index).term
  }

  /** Appends consecutive entries after the last one. */
  append(entries: readonly Entry[]): void {
    if (entries.length === 0) return
    assert(entries[0]!.index === this.lastIndex + 1, 'entries are appended without a gap')
    let bytes = 0
    for (let i = 0; i < entries.length; i++) {
      const entry = entries[i]!
      this.#recent.push(entry)
      bytes += countedBytes(entry.data)
    }
    this.#bytes += bytes
  }

  /**
   * Moves the entries up to and including `index` to compact storage. They have been passed to the state machine, and
   * will rarely be read again.
   */
  settle(index: number): void {
    const count = index - this.#settled.next + 1
    if (count <= 0) return
    assert(index <= this.lastIndex, 'what was handed out is in the log')
    for (let i = 0; i < count; i++) {
      this.#settled.push(this.#recent[this.#recentHead]!)
      this.#recent[this.#recentHead++] = undefined
    }
    // Drop the empty slots at the front only when they are over half of the array, so that copying takes amortized
    // constant time per entry.
    if (this.#recentHead > SLACK_MAX && this.#recentHead * 2 > this.#recent.length) {
      this.#recent = this.#recent.slice(this.#recentHead)
      this.#recentHead = 0
    }
  }

  /** Drops everything from `index` on. */
  truncateFrom(index: number): void {
    assert(index >= this.#settled.next, 'what was handed out is never truncated')
    for (let i = this.lastIndex; i >= index; i--) this.#bytes -= countedBytes(this.#recent.pop()!.data)
    this.#forgetCut()
  }

  /** Drops all entries, and restarts the log after this position. */
  reset(index: number, term: Term): void {
    this.#baseIndex = index
    this.#baseTerm = term
    this.#settled = new SettledEntries(index + 1)
    this.#recent = []
    this.#recentHead = 0
    this.#bytes = 0
    this.#forgetCut()
  }

  /**
   * Drops the oldest entries, up to and including index `limit`. Stops early if the log would shrink below `keepBytes`.
   * Each entry is passed to `archive` first.
   */
  compact(
    limit: number,
    keepBytes: number,
    archive?: { push(term: Term, sizeBytes: number): void },
  ): boolean {
    const before = this.#baseIndex
    const last = Math.min(limit, this.lastIndex)
    this.settle(last)
    while (this.#baseIndex < last) {
      const index = this.#baseIndex + 1
      const size = this.#sizeAt(index)
      if (this.#bytes - size < keepBytes) break
      const term = this.#settled.termAt(index)
      archive?.push(term, size)
      this.#baseTerm = term
      this.#baseIndex = index
      this.#bytes -= size
      this.#settled.drop(index)
    }
    if (this.#baseIndex === before) return false
    this.#forgetCut()
    return true
  }

  /** Entries `from` … `to`, inclusive. The array is shared and must not be modified. */
  slice(from: number, to: number): readonly Entry[] {
    if (this.#cutFrom === from && this.#cut.length === to - from + 1) return this.#cut
    assert(from > this.#baseIndex && to <= this.lastIndex, 'entries that are asked for are in the log')
    if (from >= this.#settled.next) {
      const start = this.#recentHead + from - this.#settled.next
      return this.#recent.slice(start, start + to - from + 1) as Entry[]
    }
    const entries: Entry[] = []
    for (let index = from; index <= to; index++) entries.push(this.at(index))
    return entries
  }

  /** The entries from `from` on that fit in `bytesMax`, but at least one. `cutBytes` then returns their size. */
  cut(from: number, bytesMax: number): readonly Entry[] {
    const last = this.lastIndex
    if (this.#cutFrom === from && from + this.#cut.length - 1 === last) return this.#cut
    let to = from
    let bytes = this.#sizeAt(from)
    while (to < last) {
      const size = this.#sizeAt(to + 1)
      if (bytes + size > bytesMax) break
      bytes += size
      to++
    }
    this.#cut = this.slice(from, to)
    this.#cutFrom = from
    this.#cutBytes = bytes
    return this.#cut
  }

  /** The size of the entries that `cut` last returned. */
  get cutBytes(): number {
    return this.#cutBytes
  }

  /** Returns the total size of the entries from index `from` to index `to`, inclusive. */
  bytesBetween(from: number, to: number): number {
    let bytes = 0
    for (let index = from; index <= to; index++) bytes += this.#sizeAt(index)
    return bytes
  }

  /**
   * The largest index up to `index` whose term is at most `term`. It is the last position at which this log can match
   * another log that has `term` at `index`. Terms never decrease along a log, so this is a binary search. If `index` is in the
   * compacted part of the log, its term is unknown, and `index` is returned.
   */
  lastIndexWithTermAtMost(index: number, term: Term): number {
    if (index < this.#baseIndex) return index
    let low = this.#baseIndex
    let high = Math.min(index, this.lastIndex)
    while (low < high) {
      const middle = low + Math.ceil((high - low) / 2)
      if (this.termAt(middle)! <= term) low = middle
      else high = middle - 1
    }
    return low
  }

  /** Whether a log that ends with this entry is at least as up to date as ours (paper, 5.4.1). */
  isUpToDate(lastIndex: number, lastTerm: Term): boolean {
    return lastTerm > this.lastTerm || (lastTerm === this.lastTerm && lastIndex >= this.lastIndex)
  }

  #recentAt(index: number): Entry {
    return this.#recent[this.#recentHead + index - this.#settled.next]!
  }

  #sizeAt(index: number): number {
    if (index >= this.#settled.next) return countedBytes(this.#recentAt(index).data)
    return this.#settled.dataBytesAt(index) + ENTRY_BYTES
  }

  #forgetCut(): void {
    this.#cut = []
    this.#cutFrom = 0
  }
}
