import { assert } from '../../../../foundation/assert.ts'
import { type LogIndex, logIndex } from '../../../../foundation/ids.ts'
import { mark } from '../../../../foundation/marks.ts'
import type { Entry } from '../../../../protocols/raft/entry.ts'
import type { RowChange, Table } from '../../../storage/table/table.ts'
import { numberAt, putNumber, space, systemRowKey } from '../row.ts'
import { type CommandAt, decodeEntries, decodeReferences, FeedBlock, isReferences } from './feed-block.ts'
import { type EntryChanges, entrySizeBytes } from './feed-entry.ts'

/**
 * Retention limits of the change feed, which keeps the newest entries that fit both the size and the count limit. A
 * node may keep less for a partition or a primary keyspace (`memory-budget.ts`).
 */
export interface FeedBounds {
  readonly bytesMax: number
  readonly entriesMax: number
  /**
   * Target size of a block: a run of feed entries that is stored as one table row and sent in snapshots. A block stays
   * well below the message size limit, unless a single entry is larger.
   */
  readonly blockBytes: number
}

export const feedBounds: FeedBounds = { bytesMax: 32 << 20, entriesMax: 131_072, blockBytes: 64 << 10 }

/** The group's log as recovered at startup. It holds the commands that the feed's rows refer to. */
export interface FeedLog {
  /** The index before the first entry. */
  readonly base: { readonly index: LogIndex }
  readonly entries: readonly Entry[]
}

const noLog: FeedLog = { base: { index: logIndex(0) }, entries: [] }

/** The approximate overhead of a log entry besides its data, in memory and on disk. */
const LOG_ENTRY_BYTES = 128
/**
 * When the change feed retains more Raft log than its limit allows, it copies its older entries into the table until
 * the retained log is down to this fraction of the limit.
 */
const HELD_AFTER_SPILL = 1 / 4

const startKey = new Uint8Array([space.changeStart])

/**
 * The recent changes that watches read, grouped by log entry. The feed is part of the replicated state.
 *
 * To avoid storing each command twice, the feed keeps only references to Raft log entries, both in memory and on disk.
 * The log is therefore retained back to the oldest referenced entry (see `writeDirty`). Entries are decoded on demand.
 */
export class ChangeFeed {
  readonly #bounds: FeedBounds
  /** The feed's entries, grouped into blocks, oldest first. New entries go into the last block. */
  #blocks: FeedBlock[] = []
  /** The number of entries dropped from the first block. */
  #head = 0
  #entryCount = 0
  #sizeBytes = 0
  #compactedIndex = logIndex(0)
  #lastIndex = logIndex(0)
  /** A running total of the size of the applied log entries, from an arbitrary origin. */
  #logBytes = 0

  constructor(bounds: FeedBounds = feedBounds) {
    this.#bounds = bounds
  }

  /** The changes of log entries up to and including this index have been discarded. */
  get compactedIndex(): LogIndex {
    return this.#compactedIndex
  }

  /** The log index of the newest entry that changed a key, or `compactedIndex` if the feed is empty. */
  get lastIndex(): LogIndex {
    return this.#lastIndex
  }

  get entryCount(): number {
    return this.#entryCount
  }

  /** The size of the feed's entries in the log. */
  get heldBytes(): number {
    return this.#sizeBytes + this.#entryCount * LOG_ENTRY_BYTES
  }

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  /**
   * The Raft log must be retained after this index, because the feed refers to those entries; undefined if it refers to
   * none. Valid once the rows from the last `writeDirty` are durable.
   */
  get logNeededAfter(): LogIndex | undefined {
    const at = this.#firstReference
    if (at === -1) return undefined
    return logIndex(Math.max(this.#blocks[at]!.firstIndex - 1, this.#compactedIndex))
  }

  /**
   * Yields the entries with changes after `index`, oldest first. `index` must be at least `compactedIndex`.
   * Consume them synchronously, because applying an entry may compact the remaining ones.
   */
  *after(index: number): Generator<EntryChanges, void, undefined> {
    assert(index >= this.#compactedIndex, 'what is asked of the feed was not compacted')
    const blocks = this.#blocks
    const first = this.#blockAfter(index)
    for (let i = first; i < blocks.length; i++) {
      const block = blocks[i]!
      for (let at = i === 0 ? this.#head : 0; at < block.count; at++) {
        if (block.indexAt(at) > index) yield block.changesAt(at)
      }
    }
  }

  /**
   * Returns the changes of the entry that was just appended, even if it exceeded the feed's size limit and was discarded
   * at once. That is possible because the last block is never dropped.
   */
  justAppended(): EntryChanges {
    const block = this.#blocks.at(-1)
    assert(block?.lastIndex === this.#lastIndex, 'the last block ends with the entry that was just appended')
    return block.changesAt(block.count - 1)
  }

  /**
   * Adds one log entry to the feed. `commit` is the encoded command, which is retained without copying. `extra` encodes
   * the effects that cannot be derived from the command, such as expired keys (see `encodeExtra`).
   */
  append(index: LogIndex, extra: Uint8Array, commit: Uint8Array | undefined, changes: RowChange[]): void {
    const sizeBytes = entrySizeBytes(extra, commit)
    this.#blockFor(sizeBytes, index).push(index, extra, commit)
    this.#lastIndex = index
    this.#entryCount++
    this.#sizeBytes += sizeBytes
    const { bytesMax, entriesMax } = this.#bounds
    while (this.#entryCount > entriesMax || this.#sizeBytes > bytesMax) this.#dropOldest(changes)
  }

  /**
   * Discards the feed's changes up to `index`, which must be an earlier value of `lastIndex`. Affects only this node.
   */
  dropUpTo(index: LogIndex): RowChange[] {
    const changes: RowChange[] = []
    while (this.#entryCount > 0 && this.#compactedIndex < index) this.#dropOldest(changes)
    return changes
  }

  /** Counts an applied log entry, whether or not it changed anything. Call it after `append`. */
  passed(dataBytes: number): void {
    this.#logBytes += dataBytes + LOG_ENTRY_BYTES
  }

  /**
   * Returns the table rows that persist the feed's unsaved changes. The rows refer to Raft log entries, so the log must
   * be retained after `logNeededAfter`. If the retained log would exceed `logBytesMax` (for example because many
   * entries changed nothing), older entries are copied into the rows instead. With a `logBytesMax` of 0, the table does
   * not depend on the log, as a snapshot requires.
   */
  writeDirty(logBytesMax: number): RowChange[] {
    const changes: RowChange[] = []
    const start = new Uint8Array(8)
    putNumber(start, 0, this.#compactedIndex)
    changes.push({ key: startKey, value: start })
    this.#spill(logBytesMax)
    for (const block of this.#blocks) {
      if (block.storedCount === block.count) continue
      changes.push({ key: systemRowKey(space.change, block.firstIndex), value: block.encode() })
    }
    return changes
  }

  /**
   * Loads the feed from the table: at startup, with the recovered log, and after installing a snapshot, which
   * needs no log.
   */
  load(table: Table, log: FeedLog = noLog): void {
    const start = table.get(startKey)
    // A table without a start row was written by a release that had no change feed, so its feed starts empty.
    this.#compactedIndex = start === undefined ? table.position.index : logIndex(numberAt(start, 0))
    this.#lastIndex = this.#compactedIndex
    this.#blocks = []
    this.#head = 0
    this.#entryCount = 0
    this.#sizeBytes = 0
    this.#logBytes = 0
    const placeOf = (index: number): number => index - log.base.index - 1
    const commandAt: CommandAt = (index) => log.entries[placeOf(index)]?.data
    let counted = 0
    const logBytesBefore = (index: number): number => {
      const end = Math.min(placeOf(index), log.entries.length)
      for (; counted < end; counted++) this.passed(log.entries[counted]!.data.length)
      return this.#logBytes
    }
    for (const { value } of table.scan(new Uint8Array([space.change]), new Uint8Array([space.change + 1]))) {
      if (isReferences(value)) mark('state-machine/feed-read-from-the-log')
      const block = isReferences(value)
        ? decodeReferences(value, this.#compactedIndex, commandAt, logBytesBefore)
        : decodeEntries(value)
      this.#take(block)
    }
    logBytesBefore(table.position.index + 1)
    if (this.#blocks.length > 0) mark('state-machine/feed-restored')
  }

  #take(block: FeedBlock): void {
    for (let at = 0; at < block.count; at++) {
      const index = block.indexAt(at)
      if (index > this.#compactedIndex) {
        this.#entryCount++
        this.#sizeBytes += block.sizeAt(at)
        this.#lastIndex = logIndex(index)
      } else if (this.#blocks.length === 0) {
        this.#head = at + 1
      }
    }
    this.#blocks.push(block)
  }

  #blockFor(sizeBytes: number, index: LogIndex): FeedBlock {
    const last = this.#blocks.at(-1)
    if (last !== undefined && !last.isWhole && last.sizeBytes + sizeBytes <= this.#bounds.blockBytes)
      return last
    const block = new FeedBlock(index, this.#logBytes)
    this.#blocks.push(block)
    return block
  }

  #spill(logBytesMax: number): void {
    const first = this.#firstReference
    if (first === -1 || this.#logBytes - this.#blocks[first]!.logBytes <= logBytesMax) return
    mark('state-machine/feed-spilled')
    const heldMax = logBytesMax * HELD_AFTER_SPILL
    for (let i = first; i < this.#blocks.length; i++) {
      const block = this.#blocks[i]!
      if (this.#logBytes - block.logBytes <= heldMax) return
      block.makeWhole()
    }
  }

  /**
   * The position of the first block whose stored row refers to Raft log entries. All earlier rows contain their changes
   * in full.
   */
  get #firstReference(): number {
    return this.#blocks.findIndex(({ isWhole }) => !isWhole)
  }

  #dropOldest(changes: RowChange[]): void {
    let head = this.#blocks[0]!
    // All entries of the first block may be gone already, because an empty block is kept while it is the only one.
    if (this.#head === head.count) head = this.#dropBlock(changes)
    this.#compactedIndex = logIndex(head.indexAt(this.#head))
    this.#entryCount--
    this.#sizeBytes -= head.sizeAt(this.#head)
    this.#head++
    if (this.#head === head.count && this.#blocks.length > 1) this.#dropBlock(changes)
  }

  #dropBlock(changes: RowChange[]): FeedBlock {
    mark('state-machine/feed-compacted')
    const { storedCount, firstIndex } = this.#blocks.shift()!
    if (storedCount > 0) changes.push({ key: systemRowKey(space.change, firstIndex), value: undefined })
    this.#head = 0
    return this.#blocks[0]!
  }

  /** Finds the first block that holds an entry after `index`. */
  #blockAfter(index: number): number {
    let low = 0
    let high = this.#blocks.length
    while (low < high) {
      const middle = (low + high) >> 1
      if (this.#blocks[middle]!.lastIndex > index) high = middle
      else low = middle + 1
    }
    return low
  }
}
