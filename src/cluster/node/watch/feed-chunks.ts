import { type LogIndex, logIndex } from '../../../foundation/ids.ts'
import type { WireChange } from '../../wire/envelope/change-batch.ts'
import { ChangeBatch, changeSizeBytes, compareFeedPositions } from '../../wire/envelope/change-batch.ts'
import type { FeedPosition } from '../../wire/envelope/feed-position.ts'
import type { WatchedRanges } from './watched-ranges.ts'
import type { WatchedRange } from './watcher.ts'

/** The changes that a group retains, in log order. */
export interface ChangeFeed {
  /** The changes of entries up to this index are no longer retained. */
  readonly compactedIndex: LogIndex
  /** The entries after `index` that changed something. */
  after(index: LogIndex): Iterable<{ readonly index: LogIndex; readonly changes: readonly WireChange[] }>
}

/**
 * Size limit of one batch of changes sent to a watcher, and of one chunk read from the change feed. The change that
 * exceeds the limit is still included, as the last one.
 */
export const BATCH_BYTES_MAX = 256 << 10
/** Limit on the changes in one chunk read from the change feed. The log entry that exceeds it is the chunk's last. */
const CHUNK_CHANGES_MAX = 512
const CHUNKS_MAX = 32
/**
 * Decides how a cached chunk is matched against ranges that were first watched after its last matching pass. Up to this
 * many new ranges are matched one by one. If there are more, all ranges are matched again in one pass.
 */
const LATE_RANGES_MAX = 8

/** A decoded piece of the feed: all changes from `start` to `end`, in any range. */
export interface FeedChunk {
  readonly start: FeedPosition
  readonly end: FeedPosition
  readonly changes: readonly WireChange[]
  /**
   * This chunk's changes for each watched range; undefined for a range without changes. Ranges with a serial number up
   * to `rangeCount` have all been matched, and newer ranges are added on demand.
   */
  batches: Map<WatchedRange, ChangeBatch | undefined>
  rangeCount: number
  isUsed: boolean
}

/**
 * An LRU cache of the change feed chunks that lagging watchers are reading. Each chunk is decoded and matched against
 * the watched ranges once, however many watchers need it.
 *
 * ```ts
 * const chunk = chunks.at(feed, place, appliedIndex)
 * const batch = chunks.batchOf(chunk, range)
 * ```
 */
export class FeedChunks {
  readonly #ranges: WatchedRanges
  /** Ordered from least to most recently used. */
  #chunks: FeedChunk[] = []
  #readChanges = 0

  constructor(ranges: WatchedRanges) {
    this.#ranges = ranges
  }

  /** The number of changes read from the feed so far, as a measure of work. */
  get readChanges(): number {
    return this.#readChanges
  }

  /** A chunk that contains `position`, which must be neither compacted nor past the applied index. */
  at(feed: ChangeFeed, position: FeedPosition, appliedIndex: LogIndex): FeedChunk {
    const at = this.#chunks.findLastIndex((each) => isWithin(position, each))
    let chunk = this.#chunks[at]
    if (chunk === undefined) {
      chunk = this.#read(feed, position, appliedIndex)
      if (this.#chunks.length >= CHUNKS_MAX) this.#chunks.shift()
    } else this.#chunks.splice(at, 1)
    this.#chunks.push(chunk)
    chunk.isUsed = true
    return chunk
  }

  /** The chunk's changes in `range`; undefined if there are none. */
  batchOf(chunk: FeedChunk, range: WatchedRange): ChangeBatch | undefined {
    if (range.number <= chunk.rangeCount || chunk.batches.has(range)) return chunk.batches.get(range)
    if (this.#ranges.count - chunk.rangeCount > LATE_RANGES_MAX) {
      this.#match(chunk)
      return chunk.batches.get(range)
    }
    const changes = chunk.changes.filter(({ key }) => range.includes(key))
    const batch = changes.length === 0 ? undefined : new ChangeBatch(changes, chunk.end)
    chunk.batches.set(range, batch)
    return batch
  }

  /** Drops the chunks that were not used since the last call. */
  dropUnused(): void {
    this.#chunks = this.#chunks.filter(({ isUsed }) => isUsed)
    for (const chunk of this.#chunks) chunk.isUsed = false
  }

  clear(): void {
    this.#chunks = []
  }

  #read(feed: ChangeFeed, start: FeedPosition, appliedIndex: LogIndex): FeedChunk {
    const changes: WireChange[] = []
    let sizeBytes = 0
    let end: FeedPosition = { index: logIndex(appliedIndex + 1), ordinal: 0 }
    scan: for (const entry of feed.after(logIndex(start.index - 1))) {
      if (entry.index > appliedIndex) break
      if (changes.length >= CHUNK_CHANGES_MAX) {
        end = { index: entry.index, ordinal: 0 }
        break
      }
      for (const change of entry.changes) {
        if (entry.index === start.index && change.ordinal <= start.ordinal) continue
        if (sizeBytes >= BATCH_BYTES_MAX) {
          end = { index: entry.index, ordinal: change.ordinal - 1 }
          break scan
        }
        changes.push(change)
        sizeBytes += changeSizeBytes(change)
      }
    }
    this.#readChanges += changes.length
    // Copy the start position, because it may belong to a watcher, whose position changes.
    const { index, ordinal } = start
    const chunk = { start: { index, ordinal }, end, changes, batches: new Map(), rangeCount: 0, isUsed: true }
    this.#match(chunk)
    return chunk
  }

  #match(chunk: FeedChunk): void {
    const byRange = new Map<WatchedRange, WireChange[]>()
    const found: WatchedRange[] = []
    for (const change of chunk.changes) {
      found.length = 0
      this.#ranges.match(change.key, found)
      for (const range of found) {
        byRange.getOrInsert(range, []).push(change)
      }
    }
    const before = chunk.batches
    chunk.batches = new Map()
    for (const [range, changes] of byRange) {
      // Reuse an existing batch, which may already be encoded.
      chunk.batches.set(range, before.get(range) ?? new ChangeBatch(changes, chunk.end))
    }
    chunk.rangeCount = this.#ranges.count
  }
}

const isWithin = (position: FeedPosition, { start, end }: FeedChunk): boolean =>
  compareFeedPositions(start, position) <= 0 && compareFeedPositions(position, end) < 0
