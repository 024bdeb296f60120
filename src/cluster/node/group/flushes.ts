import type { LogIndex } from '../../../foundation/ids.ts'
import type { Runtime, Timer } from '../../../runtime/runtime.ts'
import type { Table, TablePosition } from '../../storage/table/table.ts'
import type { BudgetConsumer, MemoryBudget } from '../options/memory-budget.ts'
import type { StorageOptions } from '../options/node-options.ts'
import type { StateMachine } from '../state-machine/state-machine.ts'

interface FlushesDependencies {
  readonly table: Table
  readonly stateMachine: StateMachine
  readonly storage: StorageOptions
  readonly runtime: Runtime
  /** Allows the log up to `index` to be discarded, as long as the newest `keepBytes` of the log remain. */
  readonly compact: (index: LogIndex, keepBytes: number) => void
  /** The memory budget that the partitions and primary keyspaces of a node share. */
  readonly budget?: MemoryBudget | undefined
}

/**
 * Limits how much Raft log is retained for the change feed, as a multiple of the normal retention (`logKeepBytes`). The
 * feed needs the log because it refers to log entries instead of copying them.
 */
const FEED_LOG_FACTOR = 4

/**
 * Decides when a group's table is flushed, and how much of the log can be discarded afterwards.
 *
 * A flush writes each changed row once, however often it changed, so rarer flushes are cheaper. Three limits
 * force a flush: the size of the unflushed rows, the log retained for them (large when the same rows are
 * rewritten repeatedly), and the time since a change.
 */
export class Flushes implements BudgetConsumer {
  readonly #dependencies: FlushesDependencies
  #timer: Timer | undefined
  #isFlushing = false
  #isClosed = false
  /** Bytes of commands applied since the last flush. */
  #logBytes = 0
  /** Bytes of the log that the last flush retained for the change feed, but that the feed no longer needs. */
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

  /** Counts the bytes of an entry that is about to be applied. */
  passed(bytes: number): void {
    this.#logBytes += bytes
    this.#dependencies.budget?.spent(bytes)
  }

  /** Flushes now if a limit is reached, and otherwise schedules a flush. */
  whenDue(): void {
    const { table, storage, runtime, budget } = this.#dependencies
    budget?.countWhenDue()
    if (this.#isFlushing) return
    if (table.unflushedBytes >= storage.flushBytesMax) return this.#flushSoon()
    if (this.#logBytes >= storage.flushLogBytesMax) return this.#flushSoon()
    this.#timer ??= runtime.timer(budget?.nextFlushDelayMs() ?? storage.flushIntervalMs, () => {
      this.#timer = undefined
      if (!this.#isFlushing && table.position.index > table.durablePosition.index) this.#flushSoon()
    })
  }

  /**
   * Makes all applied entries durable in the table. The change feed may keep referring to `feedLogBytesMax`
   * bytes of the log. With 0 the table is self-contained, as a snapshot requires.
   */
  flush(done: () => void, feedLogBytesMax = this.#feedLogBytesMax): void {
    const { table, stateMachine, compact } = this.#dependencies
    this.#isFlushing = true
    let logNeededAfter: LogIndex | undefined
    const flushed = (durable: TablePosition): void => {
      this.#isFlushing = false
      if (!this.#isClosed) {
        // Truncate the log, but keep the entries after `logNeededAfter`, to which the stored change feed still refers.
        compact(logNeededAfter ?? durable.index, this.#keepBytes)
        // Entries applied during the flush may be the last for a long time, so schedule their flush now.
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

  /**
   * The maximum bytes of Raft log to retain for the change feed. A group in the budget may retain the feed's own size in addition
   * to its log allowance, because the node's memory budget already counts the feed.
   */
  get #feedLogBytesMax(): number {
    const { budget, storage } = this.#dependencies
    const alone = FEED_LOG_FACTOR * storage.logKeepBytes
    return budget === undefined ? alone : Math.min(alone, this.feedBytes + FEED_LOG_FACTOR * this.#keepBytes)
  }
}
