// Long because it is one state machine: delivery, catching up and the periodic checks all move watchers between its states.

import { type LogIndex, logIndex } from '../../../foundation/ids.ts'
import { mark } from '../../../foundation/marks.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import { errorResponse } from '../../client/error-response.ts'
import type { WireChange } from '../../wire/envelope/change-batch.ts'
import { ChangeBatch, changeSizeBytes, compareFeedPositions } from '../../wire/envelope/change-batch.ts'
import type { ErrorResponse, Request } from '../../wire/envelope/envelope.ts'
import type { FeedPosition } from '../../wire/envelope/feed-position.ts'
import { countUpTo, cutIntoBatches } from './cut-into-batches.ts'
import { type ChangeFeed, type FeedChunk, FeedChunks } from './feed-chunks.ts'
import { allChangesSent, beyondEnd, nodeCloses, otherHistory, reopenWatch, tooOld } from './watch-errors.ts'
import type { WatchStatistics } from './watch-statistics.ts'
import { WatchedRanges } from './watched-ranges.ts'
import { type WatchedRange, Watcher, type WatchOutlet } from './watcher.ts'

export interface WatchHubDependencies {
  readonly runtime: Runtime
  readonly feed: () => ChangeFeed
  /** A checksum of the cluster ID, which identifies the cursors that this cluster issued. See `CursorPosition`. */
  readonly history: number
  readonly appliedIndex: () => LogIndex
  /** Whether further changes go to other groups: the partition was split, or a watched keyspace has moved. */
  readonly isOver: (watcher?: Watcher) => boolean
  /** Whether this replica receives changes promptly: it knows a leader, and can catch up without a snapshot. */
  readonly isFollowing: () => boolean
  /** Asks the leader for the current end of the log. Yields undefined if there is no response. */
  readonly findEnd: (found: (end: FeedPosition | undefined) => void) => void
  /** Schedules another call of `advance`. */
  readonly wake: () => void
}

export type WatchRequest = Extract<Request, { kind: 'watch' }>

const WATCHERS_MAX = 65_536
const WINDOW_BYTES_MAX = 16 << 20
/** Work limit for lagging watchers per event-loop iteration (a few ms), in changes read or watchers advanced. */
const ITERATION_WORK_MAX = 1_024
const ITERATION_BYTES_MAX = 4 << 20
const WATCHER_WORK = 1
/** Checking this many watchers counts as one unit of the per-iteration work limit, like reading one change. */
const CHECKS_PER_WORK = 512
const SWEEP_INTERVAL_MS = 500
/** An idle watch is sent its position as a heartbeat after this many periodic checks (`SWEEP_INTERVAL_MS` apart). */
const PROGRESS_SWEEPS = 4
/** If a watch stays ahead of this node's log for this many periodic checks, its position is checked with the leader. */
const AHEAD_SWEEPS = 4
const LEADERLESS_MS_MAX = 1_000
const RETRY_AFTER_MS = 1_000
const NONE: readonly WireChange[] = []

/**
 * Serves the watches of one Raft group on one node. `advance` reads newly applied changes from the change feed and
 * sends them to all caught-up watchers. Lagging watchers catch up in chunks, and watchers that need the same chunk
 * share one read of it.
 *
 * ```ts
 * const watcher = hub.open(outlet, id, request)
 * hub.allow(watcher, 2 << 20)
 * hub.advance()
 * ```
 */
export class WatchHub {
  readonly #dependencies: WatchHubDependencies
  readonly #ranges = new WatchedRanges()
  readonly #watchers = new Set<Watcher>()
  /** The lagging watchers whose flow-control window has room for more changes, longest waiting first. */
  readonly #ready = new Set<Watcher>()
  readonly #ahead = new Set<Watcher>()
  readonly #chunks = new FeedChunks(this.#ranges)
  /** New watchers, whose first batch is due. */
  #opened: Watcher[] = []
  /** Whether to serve the furthest-behind watcher next. Turns alternate between it and the longest-waiting watcher. */
  #isSlowestNext = true
  #isFindingEnd = false
  /** Caught-up watchers have been sent everything up to this index. */
  #index = logIndex(0)
  #caughtUp = 0
  #isSweeping = false
  #leaderlessSinceMs: number | undefined
  #isClosed = false
  #sentChanges = 0
  #sentBytes = 0
  #compacted = 0

  constructor(dependencies: WatchHubDependencies) {
    this.#dependencies = dependencies
  }

  get statistics(): WatchStatistics {
    return {
      watchers: this.#watchers.size,
      lagging: this.#watchers.size - this.#caughtUp - this.#ahead.size,
      sentChanges: this.#sentChanges,
      sentBytes: this.#sentBytes,
      compacted: this.#compacted,
    }
  }

  get hasMore(): boolean {
    return this.#ready.size > 0 || this.#opened.length > 0
  }

  /** Opens a watch. If it is refused, reports the reason to `outlet` and returns undefined. */
  open(outlet: WatchOutlet, id: number, request: WatchRequest): Watcher | undefined {
    const refusal = this.#refusal(request)
    if (refusal !== undefined) {
      outlet.ended(id, refusal)
      return undefined
    }
    if (this.#watchers.size === 0) this.#index = this.#dependencies.appliedIndex()
    const range = this.#ranges.take(request.from, request.to)
    const windowBytes = Math.min(request.windowBytes, WINDOW_BYTES_MAX)
    const watcher = new Watcher(outlet, id, range, request.after, windowBytes)
    this.#watchers.add(watcher)
    this.#opened.push(watcher)
    if (!this.#isSweeping) this.#sweepLater()
    this.#dependencies.wake()
    return watcher
  }

  /** Flow control: raises the total bytes that the watcher may be sent. 0 cancels the watch (`WatchEnvelope`). */
  allow(watcher: Watcher, allowedBytes: number): void {
    if (allowedBytes === 0) return this.end(watcher)
    const boundedBytes = Math.min(allowedBytes, watcher.sentBytes + WINDOW_BYTES_MAX)
    if (boundedBytes <= watcher.allowedBytes) return
    watcher.allowedBytes = boundedBytes
    if (watcher.state !== 'blocked') return
    watcher.state = 'behind'
    this.#ready.add(watcher)
    this.#dependencies.wake()
  }

  /** Ends a watch without a message, because its client has disconnected or cancelled it. */
  end(watcher: Watcher): void {
    if (watcher.state === 'ended') return
    if (watcher.state === 'caught-up') this.#caughtUp--
    watcher.state = 'ended'
    watcher.range.caughtUp.delete(watcher)
    this.#watchers.delete(watcher)
    this.#ready.delete(watcher)
    this.#ahead.delete(watcher)
    this.#ranges.release(watcher.range)
    if (this.#watchers.size === 0) this.#opened = []
  }

  /**
   * Sends newly applied changes to the watchers, and lets lagging ones catch up. Called once per event-loop iteration.
   */
  advance(): void {
    if (this.#watchers.size === 0) return
    const applied = this.#dependencies.appliedIndex()
    if (applied > this.#index) this.#distribute(applied)
    if (this.#opened.length > 0) this.#sendFirstBatch()
    if (this.#ready.size > 0) this.#catchUp()
  }

  close(reason = nodeCloses()): void {
    this.#isClosed = true
    this.#endAll(reason)
  }

  #refusal({ from, to, after, windowBytes }: WatchRequest): ErrorResponse | undefined {
    if (this.#isClosed) return errorResponse('closed', 'the node is closed', { retryable: true })
    const boundBytesMax = limits.keyBytesMax + 1
    if (from.length > boundBytesMax || (to !== undefined && to.length > boundBytesMax))
      return errorResponse('invalid', `a bound of the watch has more than ${boundBytesMax} bytes`)
    if (windowBytes === 0) return errorResponse('invalid', 'the window of the watch is empty')
    if (after.history !== this.#dependencies.history) return otherHistory()
    const isAtEnd = after.index === this.#dependencies.appliedIndex() + 1 && after.ordinal === 0
    if (isAtEnd && this.#dependencies.isOver()) return allChangesSent()
    if (after.index <= this.#dependencies.feed().compactedIndex) {
      this.#compacted++
      return this.#tooOld(after)
    }
    if (this.#watchers.size >= WATCHERS_MAX) {
      const message = `${WATCHERS_MAX} watches are open on this node: ask another node`
      return errorResponse('overloaded', message, { retryable: true, retryAfterMs: RETRY_AFTER_MS })
    }
    return undefined
  }

  #distribute(applied: LogIndex): void {
    const before = this.#index
    this.#index = applied
    for (const watcher of this.#ahead) {
      if (this.#compareToEnd(watcher) > 0) continue
      this.#ahead.delete(watcher)
      watcher.state = 'behind'
      this.#ready.add(watcher)
    }
    if (this.#caughtUp === 0) return
    const feed = this.#dependencies.feed()
    if (feed.compactedIndex > before) {
      // This node has installed a snapshot, and its feed no longer has the changes that these watchers need next.
      const position = { index: logIndex(before + 1), ordinal: 0 }
      for (const watcher of this.#watchers) {
        if (watcher.state === 'caught-up') this.#endCompacted(watcher, position)
      }
      return
    }
    const upTo = this.#end
    for (const range of this.#changedRanges(feed, before)) {
      const batches = cutIntoBatches(range.pending, upTo)
      range.pending = []
      for (const watcher of range.caughtUp) this.#give(watcher, batches, before)
    }
  }

  #changedRanges(feed: ChangeFeed, before: LogIndex): readonly WatchedRange[] {
    const changed: WatchedRange[] = []
    const found: WatchedRange[] = []
    for (const { changes } of feed.after(before)) {
      for (const change of changes) {
        found.length = 0
        this.#ranges.match(change.key, found)
        for (const range of found) {
          if (range.caughtUp.size === 0) continue
          if (range.pending.length === 0) changed.push(range)
          range.pending.push(change)
        }
      }
    }
    return changed
  }

  #give(watcher: Watcher, batches: readonly ChangeBatch[], before: LogIndex): void {
    let position: FeedPosition = { index: logIndex(before + 1), ordinal: 0 }
    for (const batch of batches) {
      if (!watcher.admits(batch.sizeBytes, batch.changes.length === 1)) {
        watcher.range.caughtUp.delete(watcher)
        this.#caughtUp--
        watcher.state = 'behind'
        watcher.index = position.index
        watcher.ordinal = position.ordinal
        this.#ready.add(watcher)
        return
      }
      this.#send(watcher, batch)
      // The receiver of the batch may have ended the watch.
      if (watcher.state !== 'caught-up') return
      position = batch.upTo
    }
  }

  /** Confirms each new watch with a first batch. Its client is waiting, so this goes before lagging watchers. */
  #sendFirstBatch(): void {
    const opened = this.#opened
    this.#opened = []
    const atEnd = new ChangeBatch(NONE, this.#end)
    for (const watcher of opened) {
      if (watcher.state === 'ended') continue
      const mustRead = this.#mustRead(watcher)
      if (mustRead) this.#ready.add(watcher)
      if (watcher.state === 'caught-up') this.#send(watcher, atEnd)
      else if (mustRead || watcher.state === 'ahead') this.#sendProgress(watcher)
    }
  }

  /**
   * Sends missed changes to lagging watchers, one feed chunk at a time. Each chunk serves all watchers that need it.
   * Chunks are chosen alternately for the watcher furthest behind, which is the first to lose changes to compaction,
   * and for the watcher that has waited longest, so that none is starved.
   */
  #catchUp(): void {
    const bytesMax = this.#sentBytes + ITERATION_BYTES_MAX
    let workLeft = ITERATION_WORK_MAX
    while (this.#ready.size > 0 && workLeft > 0) {
      workLeft -= 1 + 2 * Math.ceil(this.#ready.size / CHECKS_PER_WORK)
      const next = this.#nextReady()
      if (!this.#mustRead(next)) {
        this.#ready.delete(next)
        continue
      }
      const readBefore = this.#chunks.readChanges
      const chunk = this.#chunks.at(this.#dependencies.feed(), next, this.#index)
      workLeft -= this.#chunks.readChanges - readBefore
      for (const watchers of this.#readyWithin(chunk)) {
        for (const watcher of watchers) {
          if (workLeft <= 0 || this.#sentBytes >= bytesMax) return
          if (!this.#ready.delete(watcher)) continue
          this.#readChunk(watcher, chunk)
          workLeft -= WATCHER_WORK
        }
      }
    }
  }

  #nextReady(): Watcher {
    const [longest] = this.#ready
    let next = longest!
    if (this.#isSlowestNext) {
      for (const watcher of this.#ready) if (compareFeedPositions(watcher, next) < 0) next = watcher
    }
    this.#isSlowestNext = !this.#isSlowestNext
    return next
  }

  /** The lagging watchers to serve from this chunk, within the work limit. Grouped by range to share batches. */
  #readyWithin({ start, end }: FeedChunk): Iterable<readonly Watcher[]> {
    const byRange = new Map<WatchedRange, Watcher[]>()
    let left = ITERATION_WORK_MAX / WATCHER_WORK
    for (const watcher of this.#ready) {
      if (compareFeedPositions(watcher, start) < 0 || compareFeedPositions(watcher, end) >= 0) continue
      const watchers = byRange.get(watcher.range)
      if (watchers === undefined) byRange.set(watcher.range, [watcher])
      else watchers.push(watcher)
      if (--left <= 0) break
    }
    return byRange.values()
  }

  /** Whether the feed has changes that a lagging watcher needs. If not, ends the watch or updates its state. */
  #mustRead(watcher: Watcher): boolean {
    if (watcher.index <= this.#dependencies.feed().compactedIndex) {
      this.#endCompacted(watcher, watcher)
      return false
    }
    const order = this.#compareToEnd(watcher)
    if (order > 0) {
      mark('node/watch-ahead')
      watcher.state = 'ahead'
      watcher.aheadSweeps = 0
      this.#ahead.add(watcher)
    } else if (order === 0) this.#markCaughtUp(watcher)
    return order < 0
  }

  #markCaughtUp(watcher: Watcher): void {
    watcher.state = 'caught-up'
    watcher.range.caughtUp.add(watcher)
    this.#caughtUp++
  }

  #readChunk(watcher: Watcher, chunk: FeedChunk): void {
    // Check again, because the feed may have discarded the watcher's next changes since the chunk was read.
    if (!this.#mustRead(watcher)) return
    const batch = this.#chunks.batchOf(chunk, watcher.range)
    const first = batch === undefined ? 0 : countUpTo(batch.changes, watcher)
    if (batch === undefined || first === batch.changes.length) return this.#move(watcher, chunk.end)
    if (first === 0 && watcher.admits(batch.sizeBytes, batch.changes.length === 1)) {
      this.#move(watcher, chunk.end)
      return this.#send(watcher, batch)
    }
    let sizeBytes = 0
    let last = first
    for (; last < batch.changes.length; last++) {
      const withThis = sizeBytes + changeSizeBytes(batch.changes[last]!)
      // Stop when the flow-control window is full. An oversized change may still be sent alone.
      if (!watcher.admits(withThis, last === first)) break
      sizeBytes = withThis
    }
    if (last === first) {
      mark('node/watch-window-closed')
      watcher.state = 'blocked'
      return
    }
    const next = batch.changes[last]
    const upTo = next === undefined ? chunk.end : { index: logIndex(next.version), ordinal: next.ordinal - 1 }
    this.#move(watcher, upTo)
    this.#send(watcher, new ChangeBatch(batch.changes.slice(first, last), upTo))
  }

  #move(watcher: Watcher, { index, ordinal }: FeedPosition): void {
    watcher.index = index
    watcher.ordinal = ordinal
    if (this.#compareToEnd(watcher) === 0) this.#markCaughtUp(watcher)
    else this.#ready.add(watcher)
  }

  /** The position after everything that was applied. */
  get #end(): FeedPosition {
    return { index: logIndex(this.#index + 1), ordinal: 0 }
  }

  #compareToEnd({ index, ordinal }: FeedPosition): number {
    return index - (this.#index + 1) || ordinal
  }

  #send(watcher: Watcher, batch: ChangeBatch): void {
    watcher.quietSweeps = 0
    watcher.sentBytes += batch.sizeBytes
    this.#sentBytes += batch.sizeBytes
    this.#sentChanges += batch.changes.length
    watcher.outlet.changes(watcher.id, ++watcher.sequence, batch)
  }

  /** Sends a heartbeat with the watcher's position, not the feed's end, so that the client skips no changes. */
  #sendProgress(watcher: Watcher): void {
    this.#send(watcher, new ChangeBatch(NONE, { index: watcher.index, ordinal: watcher.ordinal }))
  }

  #sweepLater(): void {
    this.#isSweeping = true
    this.#dependencies.runtime.timer(SWEEP_INTERVAL_MS, () => {
      this.#isSweeping = false
      if (this.#isClosed) return
      this.#sweep()
      if (this.#watchers.size === 0) this.#chunks.clear()
      else if (!this.#isSweeping) this.#sweepLater()
    })
  }

  #sweep(): void {
    if (this.#isLeaderless()) {
      mark('node/watch-leaderless')
      const message = 'this node has no leader, or is far behind it: continue at another node'
      return this.#endAll(errorResponse('unavailable', message, { retryable: true }))
    }
    const { compactedIndex } = this.#dependencies.feed()
    const progress = new ChangeBatch(NONE, this.#end)
    this.#endFinished(progress)
    let hasSent = false
    for (const watcher of this.#watchers) {
      if (watcher.state !== 'caught-up' && watcher.index <= compactedIndex) {
        this.#endCompacted(watcher, watcher)
      } else if (++watcher.quietSweeps >= PROGRESS_SWEEPS) {
        if (watcher.state !== 'caught-up') this.#sendProgress(watcher)
        else this.#send(watcher, progress)
      } else {
        continue
      }
      hasSent = true
    }
    this.#chunks.dropUnused()
    if (this.#ahead.size > 0) this.#requestLogEnd()
    if (hasSent) this.#dependencies.wake()
  }

  /**
   * Ends the watches whose keys have moved to other groups, after sending each watch its position. A client that
   * reopens its watch here receives the changes that it missed, or is refused if it missed none.
   */
  #endFinished(progress: ChangeBatch): void {
    for (const watcher of this.#watchers) {
      if (!this.#dependencies.isOver(watcher)) continue
      if (watcher.knowsEnd) this.#endWith(watcher, reopenWatch())
      else if (watcher.state === 'caught-up') this.#send(watcher, progress)
      else this.#sendProgress(watcher)
      watcher.knowsEnd = true
      this.#dependencies.wake()
    }
  }

  /**
   * Asks the leader where its log ends, to validate watch positions that are ahead of this node. A position beyond
   * that end means that the cluster has lost data: directories or machines were restored from older copies.
   */
  #requestLogEnd(): void {
    // Collect the watchers before asking the leader. A watch opened later could have a valid position beyond the log
    // end that the leader reports.
    const asked: Watcher[] = []
    for (const watcher of this.#ahead) if (++watcher.aheadSweeps >= AHEAD_SWEEPS) asked.push(watcher)
    if (asked.length === 0 || this.#isFindingEnd) return
    this.#isFindingEnd = true
    this.#dependencies.findEnd((end) => {
      this.#isFindingEnd = false
      for (const watcher of asked) {
        if (watcher.state !== 'ahead') continue
        watcher.aheadSweeps = 0
        if (end === undefined || compareFeedPositions(watcher, end) <= 0) continue
        this.#compacted++
        this.#endWith(watcher, beyondEnd(watcher, end))
      }
      this.#dependencies.wake()
    })
  }

  #isLeaderless(): boolean {
    const { runtime, isFollowing } = this.#dependencies
    if (isFollowing()) {
      this.#leaderlessSinceMs = undefined
      return false
    }
    const nowMs = runtime.clock.monotonicMs()
    this.#leaderlessSinceMs ??= nowMs
    return nowMs - this.#leaderlessSinceMs >= LEADERLESS_MS_MAX
  }

  #endCompacted(watcher: Watcher, position: FeedPosition): void {
    this.#compacted++
    this.#endWith(watcher, this.#tooOld(position))
  }

  #tooOld(position: FeedPosition): ErrorResponse {
    mark('node/watch-compacted')
    return tooOld(position, this.#dependencies.feed().compactedIndex)
  }

  #endWith(watcher: Watcher, reason: ErrorResponse): void {
    this.end(watcher)
    watcher.outlet.ended(watcher.id, reason)
  }

  #endAll(reason: ErrorResponse): void {
    for (const watcher of this.#watchers) this.#endWith(watcher, reason)
    this.#dependencies.wake()
  }
}
