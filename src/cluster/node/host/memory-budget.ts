import type { StorageOptions } from './node-options.ts'

/** All partitions of a node together may hold so many times what the first group may. */
const SHARES = 2
/** Others wait, because the syncs of the log share the disk with them. */
const FLUSHES_MAX = 2
/** The partitions are counted again each time so small a part of `flushBytesMax` was applied. */
const COUNT_EVERY = 1 / 64
const MARKS_MAX = 256

/** A partition, as the budget sees it. */
export interface BudgetConsumer {
  readonly isFlushing: boolean
  readonly unflushedBytes: number
  /** Log in memory that a flush would free. */
  readonly logBytes: number
  readonly feedBytes: number
  flush(done: () => void): void
  /** Returns a function that drops the changes that the feed has now. */
  markFeed(): () => void
}

/** Bounds the memory and the flushes of a node's partitions, however many they are. */
export class MemoryBudget {
  readonly #storage: StorageOptions
  readonly #consumers = new Set<BudgetConsumer>()
  readonly #due = new Set<BudgetConsumer>()
  readonly #flushing = new Set<BudgetConsumer>()
  /** Where all feeds ended at earlier counts. The oldest changes of the node go first, whichever partition has them. */
  readonly #marks: Map<BudgetConsumer, () => void>[] = []
  #uncountedBytes = 0
  #isFull = false

  constructor(storage: StorageOptions) {
    this.#storage = storage
  }

  /** The tables have fallen behind, so writes are refused. */
  get isFull(): boolean {
    this.#isFull &&= sumOf([...this.#consumers], 'unflushedBytes') >= this.#storage.unflushedBytesMax
    return this.#isFull
  }

  /** What each partition keeps of its log behind its table. */
  get logKeepBytes(): number {
    return Math.floor(this.#storage.logKeepBytes * Math.min(1, SHARES / this.#consumers.size))
  }

  add(consumer: BudgetConsumer): void {
    this.#consumers.add(consumer)
  }

  remove(consumer: BudgetConsumer): void {
    for (const set of [this.#consumers, this.#due, this.#flushing, ...this.#marks]) set.delete(consumer)
  }

  spent(bytes: number): void {
    this.#uncountedBytes += bytes
  }

  /** Has a partition flushed when its turn comes. */
  flushSoon(consumer: BudgetConsumer): void {
    this.#due.add(consumer)
    this.#flushNext()
  }

  /** To be called between entries. */
  countWhenDue(): void {
    const { flushBytesMax, unflushedBytesMax, feedsBytesMax } = this.#storage
    if (this.#uncountedBytes < flushBytesMax * COUNT_EVERY) return
    this.#uncountedBytes = 0
    const all = [...this.#consumers]
    this.#isFull = sumOf(all, 'unflushedBytes') >= unflushedBytesMax
    while (this.#marks.length > 0 && sumOf(all, 'feedBytes') > feedsBytesMax)
      for (const drop of this.#marks.shift()!.values()) drop()
    if (this.#marks.push(new Map(all.map((one) => [one, one.markFeed()]))) > MARKS_MAX) this.#marks.shift()
    this.#flushNext()
  }

  #flushNext(): void {
    while (this.#flushing.size < FLUSHES_MAX) {
      const next = this.#mostUrgent(
        [...this.#consumers].filter((one) => !one.isFlushing && !this.#flushing.has(one)),
      )
      if (next === undefined) return
      this.#due.delete(next)
      this.#flushing.add(next)
      next.flush(() => {
        this.#flushing.delete(next)
        this.#flushNext()
      })
    }
  }

  #mostUrgent(waiting: readonly BudgetConsumer[]): BudgetConsumer | undefined {
    const { flushBytesMax, flushLogBytesMax } = this.#storage
    if (sumOf(waiting, 'unflushedBytes') > SHARES * flushBytesMax) return largestOf(waiting, 'unflushedBytes')
    if (sumOf(waiting, 'logBytes') > SHARES * flushLogBytesMax) return largestOf(waiting, 'logBytes')
    return [...this.#due].find((one) => waiting.includes(one))
  }
}

type Measure = 'unflushedBytes' | 'logBytes' | 'feedBytes'

const sumOf = (all: readonly BudgetConsumer[], measure: Measure): number =>
  all.reduce((sum, one) => sum + one[measure], 0)

const largestOf = (all: readonly BudgetConsumer[], measure: Measure): BudgetConsumer =>
  all.reduce((largest, one) => (one[measure] > largest[measure] ? one : largest))
