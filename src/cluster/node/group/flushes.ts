import type { LogIndex } from '../../../foundation/ids.ts'
import type { Runtime, Timer } from '../../../runtime/runtime.ts'
import type { Table, TablePosition } from '../../storage/table/table.ts'
import type { BudgetConsumer, MemoryBudget } from '../host/memory-budget.ts'
import type { StorageOptions } from '../host/node-options.ts'
import type { StateMachine } from '../state-machine/state-machine.ts'

interface FlushesDependencies {
  readonly table: Table
  readonly stateMachine: StateMachine
  readonly storage: StorageOptions
  readonly runtime: Runtime
  /** The log up to this entry is not needed any more, but for what is kept of it anyway. */
  readonly compact: (index: LogIndex, keepBytes: number) => void
  /** Partitions share one. */
  readonly budget?: MemoryBudget | undefined
}

/** The change feed may hold the log back to so many times what is kept of it anyway. */
const FEED_LOG_FACTOR = 4

/**
 * When a group's table is flushed, and what of the log is free after it.
 *
 * A flush costs whatever was changed since the last one, once, however often; so the rarer the cheaper. Three things bound
 * how rare: the rows that wait in memory, the log that must be kept for them (the same rows written again and again take
 * much of it), and the time after a change.
 */
export class Flushes implements BudgetConsumer {
  readonly #dependencies: FlushesDependencies
  #timer: Timer | undefined
  #isFlushing = false
  #isClosed = false
  /** Of commands that the last flush did not take. */
  #logBytes = 0
  /** Log that the last flush kept for the feed, and that the feed has dropped since. */
  #droppedBytes = 0

  constructor(dependencies: FlushesDependencies) {
    this.#dependencies = dependencies
    dependencies.budget?.add(this)
  }

  get isFlushing(): boolean {
    return this.#isFlushing
  }

  get unflushedBytes(): number {
    return this.#dependencies.table.unflushedBytes
  }

  get logBytes(): number {
    return this.#logBytes + this.#droppedBytes
  }

  get feedBytes(): number {
    return this.#dependencies.stateMachine.feed.heldBytes
  }

  markFeed(): () => void {
    const { table, stateMachine } = this.#dependencies
    const { feed } = stateMachine
    const { lastIndex } = feed
    return () => {
      const before = feed.sizeBytes
      const changes = feed.dropUpTo(lastIndex)
      if (changes.length > 0) table.commit(changes, table.position)
      if (lastIndex <= table.durablePosition.index) this.#droppedBytes += before - feed.sizeBytes
    }
  }

  /** An entry with so many bytes is about to be applied. */
  passed(bytes: number): void {
    this.#logBytes += bytes
    this.#dependencies.budget?.spent(bytes)
  }

  /** Flushes now, or has it done in time. */
  whenDue(): void {
    this.#dependencies.budget?.countWhenDue()
    const { table, storage, runtime } = this.#dependencies
    if (this.#isFlushing) return
    if (table.unflushedBytes >= storage.flushBytesMax) return this.#flushSoon()
    if (this.#logBytes >= storage.flushLogBytesMax) return this.#flushSoon()
    this.#timer ??= runtime.timer(storage.flushIntervalMs, () => {
      this.#timer = undefined
      if (!this.#isFlushing && table.position.index > table.durablePosition.index) this.#flushSoon()
    })
  }

  /**
   * Brings everything that was applied into the table, durably. The change feed may go on referring to so much of the log;
   * with 0 the table holds all of it, as a snapshot of it has to.
   */
  flush(done: () => void, feedLogBytesMax = this.#feedLogBytesMax): void {
    const { table, stateMachine, compact } = this.#dependencies
    this.#isFlushing = true
    let logNeededAfter: LogIndex | undefined
    const flushed = (durable: TablePosition): void => {
      this.#isFlushing = false
      if (!this.#isClosed) {
        // What lies between is needed by the feed that is durable now.
        compact(logNeededAfter ?? durable.index, this.#keepBytes)
        // What was applied meanwhile may have been the last for long: it is flushed in its time all the same.
        if (table.position.index > durable.index) this.whenDue()
      }
      done()
    }
    table.flush(flushed, () => {
      logNeededAfter = stateMachine.prepareFlush(feedLogBytesMax)
      this.#logBytes = 0
      this.#droppedBytes = 0
    })
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
    this.#dependencies.budget?.remove(this)
  }

  #flushSoon(): void {
    const { budget } = this.#dependencies
    if (budget === undefined) this.flush(() => {})
    else budget.flushSoon(this)
  }

  get #keepBytes(): number {
    return (this.#dependencies.budget ?? this.#dependencies.storage).logKeepBytes
  }

  /** The budget has counted the feed's own entries already. */
  get #feedLogBytesMax(): number {
    const { budget, storage } = this.#dependencies
    const alone = FEED_LOG_FACTOR * storage.logKeepBytes
    return budget === undefined ? alone : Math.min(alone, this.feedBytes + FEED_LOG_FACTOR * this.#keepBytes)
  }
}
