import type { Cursor } from '../../ports/key-value/cursor.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { Change, Watch } from '../../ports/key-value/watch.ts'
import { type BlockContext, pause } from '../core/block-context.ts'
import { hasCode } from '../core/classify-error.ts'
import { errorText } from '../core/error-text.ts'
import { NO_BACKLOG } from './backlog.ts'
import type { FeedPosition } from './checkpoint.ts'
import type { KeyHandlers } from './key-handlers.ts'
import { keyToText } from './key-text.ts'
import type { Backlog } from './link-progress.ts'
import { isProgressKey } from './link-rows.ts'
import type { ScanQueue } from './scan-queue.ts'

/** When the value of a row was written. */
export interface Origin {
  readonly writtenMs: number
  /** Whether it was written in this cluster. Otherwise it has arrived here at some later time. */
  readonly isLocal: boolean
}

interface ChangeReaderOptions {
  readonly context: BlockContext
  readonly prefix: Uint8Array
  readonly signal: AbortSignal
  /** Without it, a change counts as written when it is read. */
  readonly originOf?: ((value: Uint8Array) => Origin | undefined) | undefined
  readonly keys: KeyHandlers
  readonly scans: ScanQueue
}

/** A new watch delivers what it has missed within about this time, because the reader never waits. */
const CATCH_UP_MS = 1_000
/** The time from a write elsewhere in the cluster until the position passes it. A watch reports it within two seconds. */
const QUIET_MS = 4_000
/** A watch's cursor advances slightly before its consumer sees a change, so it is used only after this delay. */
const DELIVERY_MS = 100
/** Rows of unknown age have timestamps just after 0, which are all below this one. */
const REAL_TIME_MS_MIN = 1_000_000

/**
 * Reads the change feed without ever waiting for the handlers, so that its position stays within the feed's retention.
 * A change goes to the handlers if they have room, and is left to a scan otherwise.
 */
export class ChangeReader {
  readonly #options: ChangeReaderOptions
  #position: FeedPosition
  #isPositionLost = false
  #watch: Watch | undefined
  /** The monotonic time at which the current watch opened. */
  #openedMs: number | undefined
  #failure = NO_BACKLOG

  constructor(options: ChangeReaderOptions, position: FeedPosition) {
    this.#options = options
    this.#position = position
  }

  get position(): FeedPosition {
    return this.#position
  }

  /** Whether the changes from before the watch opened have been read. */
  get isCaughtUp(): boolean {
    const nowMs = this.#options.context.runtime.clock.monotonicMs()
    return this.#openedMs !== undefined && nowMs - this.#openedMs >= CATCH_UP_MS
  }

  /** The changes that may wait in the feed because it cannot be read. */
  get backlog(): Backlog {
    return this.#failure
  }

  /** Reads until the signal aborts or the watch ends. Call it again to continue. */
  async read(onOpened: () => void): Promise<void> {
    const { context, prefix, signal } = this.#options
    try {
      if (this.#isPositionLost) await this.#replacePosition()
      await using watch = context.store.watch(prefixRange(prefix), { from: this.#position.cursor, signal })
      await watch.ready
      this.#watch = watch
      this.#openedMs = context.runtime.clock.monotonicMs()
      this.#failure = NO_BACKLOG
      onOpened()
      for await (const change of watch) this.#received(change)
    } catch (error) {
      // The change feed was compacted, or the stored position is malformed.
      const isLost = hasCode(error, 'compacted') || hasCode(error, 'invalid')
      this.#isPositionLost ||= isLost
      const waitingSinceMs = this.#failure.waitingSinceMs ?? this.#position.notBeforeMs
      this.#failure = { waitingSinceMs, problem: isLost ? undefined : errorText(error) }
      // Compaction needs no backoff, during which new writes would be left to the scan.
      if (!hasCode(error, 'compacted')) throw error
    } finally {
      this.#watch = undefined
      this.#openedMs = undefined
    }
  }

  /**
   * Waits until the cluster writes something, and then moves the position past it. Otherwise the writes of other
   * keyspaces would push the position of a quiet one out of the feed.
   */
  async passOtherWrites(): Promise<void> {
    const { context, signal } = this.#options
    await this.#nextWrite(this.#position.cursor)
    const before = this.#position
    const notBeforeMs = context.runtime.clock.wallMs()
    await pause(context.runtime, QUIET_MS, signal)
    const cursor = this.#watch?.cursor
    await pause(context.runtime, DELIVERY_MS, signal)
    const isQuiet = this.#position === before
    if (isQuiet && cursor !== undefined && cursor !== before.cursor)
      this.#position = { ...before, cursor, notBeforeMs }
  }

  #received(change: Change): void {
    const { prefix, originOf, keys, scans } = this.#options
    const { cursor, version } = change
    const { startedMs, notBeforeMs } = this.#position
    const key = keyToText(change.key.subarray(prefix.length))
    const origin = change.kind === 'put' ? originOf?.(change.value) : undefined
    // A value from before the link comes from a bulk of existing rows, which new writes must not queue behind.
    const isOld = origin !== undefined && origin.writtenMs < (startedMs ?? REAL_TIME_MS_MIN)
    const sinceMs = this.#waitingSinceMs(origin, isOld)
    scans.limitTo(version)
    if (isOld || !keys.tryAdd(key, sinceMs))
      scans.add({ from: key, to: `${key}\0`, afterVersion: version - 1, lastVersion: version, sinceMs })
    // Further changes of the same commit may follow, so only the previous version is complete.
    this.#position = { cursor, version: version - 1, startedMs, notBeforeMs: isOld ? notBeforeMs : sinceMs }
  }

  #waitingSinceMs(origin: Origin | undefined, isOld: boolean): number {
    const nowMs = this.#options.context.runtime.clock.wallMs()
    if (origin?.isLocal)
      return Math.min(isOld ? (this.#position.startedMs ?? nowMs) : origin.writtenMs, nowMs)
    if (this.isCaughtUp) return nowMs
    return Math.min(Math.max(origin?.writtenMs ?? 0, this.#position.notBeforeMs), nowMs)
  }

  /** Continues at the end of the feed, and leaves the rows that changed in between to a scan. */
  async #replacePosition(): Promise<void> {
    const { context, signal, scans } = this.#options
    const notBeforeMs = context.runtime.clock.wallMs()
    const cursor = await context.store.cursor({ signal })
    scans.add({ from: '', afterVersion: this.#position.version, sinceMs: this.#position.notBeforeMs })
    this.#position = { ...this.#position, cursor, notBeforeMs }
    this.#isPositionLost = false
  }

  /** The rows in which links store their progress do not count, or the links of an idle cluster would write for ever. */
  async #nextWrite(from: Cursor): Promise<void> {
    const { context, signal } = this.#options
    try {
      for await (const { key } of context.store.watch({ from: Uint8Array.of(0) }, { from, signal }))
        if (!isProgressKey(key)) return
    } catch (error) {
      // Without this watch, a write must be assumed. `read` reports and replaces a position that is lost, and a cluster
      // refuses the watch if it has a partitioned, leaderless or primary-replica keyspace.
      if (!hasCode(error, 'compacted') && !hasCode(error, 'invalid') && !hasCode(error, 'unsupported'))
        throw error
    }
  }
}
