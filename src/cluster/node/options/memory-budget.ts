import type { StorageOptions } from './node-options.ts'

/** The combined memory and log limits of all groups in the budget, as a multiple of the system group's limits. */
const SHARES = 2
/** Maximum concurrent flushes. Others wait, because flushes share the disk with the log's syncs. */
const FLUSHES_MAX = 2
/**
 * The groups' memory use is recounted each time they have applied commands totaling this fraction of
 * `flushBytesMax`.
 */
const COUNT_EVERY = 1 / 64
const MARKS_MAX = 256
/**
 * Used to stagger the groups' flushes: the fractional parts of the golden ratio's multiples are spread evenly
 * between 0 and 1.
 */
const GOLDEN_RATIO = (1 + Math.sqrt(5)) / 2

/** The interface through which the node's memory budget measures a group's memory use and makes it free memory. */
export interface BudgetConsumer {
  readonly isFlushing: boolean
  readonly unflushedBytes: number
  /** The size of the in-memory log that a flush would free. */
  readonly logBytes: number
  readonly feedBytes: number
  flush(done: () => void): void
  /**
   * Marks the current end of the group's change feed. Returns a function that drops all changes up to that mark.
   */
  markFeed(): () => void
}

/** Bounds the memory and the concurrent flushes of a node's partitions and primary keyspaces, however many there are. */
export class MemoryBudget {
  readonly #storage: StorageOptions
  readonly #consumers = new Set<BudgetConsumer>()
  readonly #due = new Set<BudgetConsumer>()
  readonly #flushing = new Set<BudgetConsumer>()
  /**
   * Checkpoints of the groups' change feeds, oldest first, taken when memory use is recounted. Each maps a
   * group to a function that drops its changes up to the checkpoint. This lets the node drop its oldest changes
   * first, whichever group has them.
   */
  readonly #marks: Map<BudgetConsumer, () => void>[] = []
  #uncountedBytes = 0
  #isFull = false
  #flushTimers = 0

  constructor(storage: StorageOptions) {
    this.#storage = storage
  }

  /**
   * Whether the groups hold so much data that is not yet flushed to their tables that new writes must be rejected.
   */
  get isFull(): boolean {
    this.#isFull &&= sumOf([...this.#consumers], 'unflushedBytes') >= this.#storage.unflushedBytesMax
    return this.#isFull
  }

  /** The bytes of already flushed log that each group retains, so that a lagging follower needs no snapshot. */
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

  /**
   * Returns the delay for a group's next periodic flush: between half of `flushIntervalMs` and all of it. With equal
   * delays, all partitions of a busy keyspace would flush together, and slow down writes for several seconds.
   */
  nextFlushDelayMs(): number {
    const fraction = (this.#flushTimers++ * GOLDEN_RATIO) % 1
    return Math.ceil(this.#storage.flushIntervalMs * (1 - fraction / 2))
  }

  /** Queues a flush of the group. */
  flushSoon(consumer: BudgetConsumer): void {
    this.#due.add(consumer)
    this.#flushNext()
  }

  /**
   * Recounts the groups' memory use and enforces the limits, if enough bytes were applied since the last count. It
   * must not be called while a log entry is being applied.
   */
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
