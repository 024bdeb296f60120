import type { Term } from '../../foundation/ids.ts'
import type { RaftLog } from './raft-log.ts'

/** Entries are counted and dropped in spans of about this size, so that the archive itself needs almost no memory. */
const SPAN_BYTES = 1 << 20

/** Consecutive entries of one term. Its first entry follows the last one of the previous span. */
interface Span {
  readonly term: Term
  lastIndex: number
  /** The size of all entries that were archived before this span, including those dropped since. */
  readonly startBytes: number
}

/**
 * The entries that a leader has compacted from its memory, but that the host still has in its log files. It holds only
 * their terms and sizes. It ends where the in-memory log begins.
 */
export class LogArchive {
  readonly #log: RaftLog
  readonly #spans: Span[] = []
  #base: { readonly index: number; readonly term: Term } | undefined
  #endBytes = 0

  constructor(log: RaftLog) {
    this.#log = log
  }

  get isEmpty(): boolean {
    return this.#spans.length === 0
  }

  /** Every entry after this index can be sent, from the archive or from memory. */
  get baseIndex(): number {
    return this.#base?.index ?? this.#log.baseIndex
  }

  /** Adds the oldest entry of the in-memory log, before that log drops it. */
  push(term: Term, sizeBytes: number): void {
    const { baseIndex, baseTerm } = this.#log
    this.#base ??= { index: baseIndex, term: baseTerm }
    const last = this.#spans.at(-1)
    if (last?.term === term && this.#endBytes - last.startBytes < SPAN_BYTES) last.lastIndex = baseIndex + 1
    else this.#spans.push({ term, lastIndex: baseIndex + 1, startBytes: this.#endBytes })
    this.#endBytes += sizeBytes
  }

  /** The term of an entry in the archive or in memory, or of the entry just before them. */
  termAt(index: number): Term | undefined {
    if (this.#base === undefined || index >= this.#log.baseIndex) return this.#log.termAt(index)
    if (index <= this.#base.index) return index === this.#base.index ? this.#base.term : undefined
    return this.#spanOf(index)!.term
  }

  /** Like `RaftLog.lastIndexWithTermAtMost`, but it searches the archive too. */
  lastIndexWithTermAtMost(index: number, term: Term): number {
    const found = this.#log.lastIndexWithTermAtMost(index, term)
    if (found <= this.baseIndex || this.termAt(found)! <= term) return found
    return this.#spans.findLast((span) => span.term <= term)?.lastIndex ?? this.baseIndex
  }

  /** The size of the archived entries after `index`, rounded up to a span. */
  bytesAfter(index: number): number {
    return this.#endBytes - (this.#spanOf(index + 1)?.startBytes ?? this.#endBytes)
  }

  /** Drops the spans that end at or before `index`. */
  keepAfter(index: number): void {
    while (this.#spans.length > 0 && this.#spans[0]!.lastIndex <= index) {
      const { lastIndex, term } = this.#spans.shift()!
      this.#base = this.isEmpty ? undefined : { index: lastIndex, term }
    }
  }

  /** Drops the entry at `index`, with its span and all earlier ones. */
  dropThrough(index: number): void {
    this.keepAfter(this.#spanOf(index)?.lastIndex ?? index)
  }

  /** The first span that ends at or after `index`. */
  #spanOf(index: number): Span | undefined {
    let low = 0
    let high = this.#spans.length
    while (low < high) {
      const middle = (low + high) >> 1
      if (this.#spans[middle]!.lastIndex >= index) high = middle
      else low = middle + 1
    }
    return this.#spans[low]
  }
}
