import { text } from '../../foundation/bytes.ts'
import type { Cursor } from '../../ports/key-value/cursor.ts'
import type { Comparison, StoredRow } from '../../ports/key-value/key-value-store.ts'
import { isNewer, type Version } from '../../ports/key-value/version.ts'
import type { Watch } from '../../ports/key-value/watch.ts'
import type { Timer } from '../../runtime/runtime.ts'
import type { BlockContext } from '../core/block-context.ts'
import { singleKeyRange } from './waiter.ts'

/** The watch on a waiter's row is closed when no wait has used it for this long. */
const IDLE_MS = 1_000
/**
 * How long a waiter relies on the holder handing over the lock directly. After that, the waiter also watches its
 * predecessor in the queue.
 */
const GRANT_OVERDUE_MS = 100
/**
 * How long to stop relying on direct handovers of the lock after an expected one failed to arrive. During this time, a
 * waiter watches its predecessor in the queue from the start.
 */
const DISTRUST_MS = 1_000
/** How long the waiter saved by `recordWaiterAhead` is assumed to still be in the lock's queue. */
const WAITER_AHEAD_MS = 5

/**
 * The open `GrantWatch` objects, by the row key of their waiter. Each notifies its waiter when the previous holder
 * hands over the lock.
 */
export class GrantWatches {
  readonly #context: BlockContext
  readonly #open = new Map<string, GrantWatch>()

  constructor(context: BlockContext) {
    this.#context = context
  }

  find(key: Uint8Array): GrantWatch | undefined {
    return this.#open.size === 0 ? undefined : this.#open.get(text(key))
  }

  /** Returns the open watch of the key, or opens one at the cursor. */
  open(key: Uint8Array, from: Cursor): GrantWatch {
    const id = text(key)
    const watch = this.#open.get(id) ?? new GrantWatch(this.#context, key, from, () => this.#open.delete(id))
    this.#open.set(id, watch)
    return watch
  }
}

/**
 * Watches a waiter's own row, which the releasing holder rewrites to hand over the lock. Row keys are reused, so one
 * watch serves consecutive waits for the same lock.
 */
export class GrantWatch {
  readonly #context: BlockContext
  readonly #watch: Watch
  readonly #onClosed: () => void
  readonly #listeners = new Set<() => void>()
  #row: StoredRow | undefined
  #idleTimer: Timer | undefined
  #isClosed = false
  #wasGranted = false
  #waiterAhead: { readonly row: Comparison; readonly untilMs: number } | undefined
  #distrustUntilMs = Number.NEGATIVE_INFINITY

  constructor(context: BlockContext, key: Uint8Array, from: Cursor, onClosed: () => void) {
    this.#context = context
    this.#onClosed = onClosed
    this.#watch = context.store.watch(singleKeyRange(key), { from })
    this.#closeWhenIdle()
    void this.#follow()
  }

  /** The watch's position in the change feed. The store has already reached it, so another watch can start from it. */
  get cursor(): Cursor | undefined {
    return this.#watch.cursor
  }

  /**
   * Whether recent waits suggest that the next one will end with a grant: a direct handover by the releasing holder.
   */
  get expectsGrant(): boolean {
    const nowMs = this.#context.runtime.clock.monotonicMs()
    return this.#wasGranted && !this.#isClosed && nowMs >= this.#distrustUntilMs
  }

  /**
   * Records whether a wait ended with a direct handover of the lock (a grant), and whether the waiter had relied on
   * one.
   */
  recordOutcome(wasGranted: boolean, wasExpected: boolean): void {
    this.#wasGranted = wasGranted
    if (wasExpected && !wasGranted)
      this.#distrustUntilMs = this.#context.runtime.clock.monotonicMs() + DISTRUST_MS
  }

  /**
   * Remembers a waiter that was still queued when this process released the lock. If this process soon requests the
   * lock again, it can queue behind that waiter without reading the whole queue.
   */
  recordWaiterAhead(row: Comparison): void {
    this.#waiterAhead = { row, untilMs: this.#context.runtime.clock.monotonicMs() + WAITER_AHEAD_MS }
  }

  /**
   * Returns and forgets the waiter saved by `recordWaiterAhead`, if it is probably still waiting and the lock is
   * expected to be handed over directly.
   */
  takeWaiterAhead(): Comparison | undefined {
    const ahead = this.#waiterAhead
    this.#waiterAhead = undefined
    const isRecent = ahead !== undefined && this.#context.runtime.clock.monotonicMs() < ahead.untilMs
    return isRecent && this.expectsGrant ? ahead.row : undefined
  }

  /**
   * Resolves when the waiter's row is rewritten after this version, which signals a handover of the lock, or after
   * `GRANT_OVERDUE_MS`.
   */
  untilRowAfter(version: Version): Promise<void> {
    if (this.rowAfter(version) !== undefined) return Promise.resolve()
    return new Promise((resolve) => {
      const end = (): void => {
        timer.cancel()
        unsubscribe()
        resolve()
      }
      const timer = this.#context.runtime.timer(GRANT_OVERDUE_MS, end)
      const unsubscribe = this.onRowAfter(version, end)
    })
  }

  /** Returns the watched waiter row, if it was rewritten after this version and has not been deleted since. */
  rowAfter(version: Version): StoredRow | undefined {
    return this.#row !== undefined && isNewer(this.#row.version, version) ? this.#row : undefined
  }

  /** Calls `listener` when the row is rewritten after this version. Returns a function that unsubscribes. */
  onRowAfter(version: Version, listener: () => void): () => void {
    const check = (): void => {
      if (this.rowAfter(version) !== undefined) listener()
    }
    this.#idleTimer?.cancel()
    this.#listeners.add(check)
    check()
    return () => {
      this.#listeners.delete(check)
      this.#closeWhenIdle()
    }
  }

  async #follow(): Promise<void> {
    try {
      for await (const change of this.#watch) {
        this.#row = change.kind === 'put' ? change : undefined
        for (const listener of this.#listeners) listener()
      }
    } catch {
      // Ignore errors, because this watch is only an optimization. The waiter also watches the waiter ahead of it, and
      // reports the errors of that watch.
    }
    this.#close()
  }

  #closeWhenIdle(): void {
    this.#idleTimer?.cancel()
    if (this.#isClosed || this.#listeners.size > 0) return
    this.#idleTimer = this.#context.runtime.timer(IDLE_MS, () => this.#close())
  }

  #close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#idleTimer?.cancel()
    this.#onClosed()
    void this.#watch.close()
  }
}
