import type { Timer } from '../../runtime/runtime.ts'
import type { BackgroundTask } from '../core/background-task.ts'
import type { BlockContext } from '../core/block-context.ts'
import { hasCode } from '../core/classify-error.ts'
import { errorText } from '../core/error-text.ts'
import { logOf } from '../core/monitor.ts'
import { combineBacklogs } from './backlog.ts'
import { BatchWindow } from './batch-window.ts'
import { keyFromText } from './key-text.ts'
import type { Backlog } from './link-progress.ts'
import { BATCH_KEYS_MAX } from './tagged-row.ts'

/**
 * Processes distinct keys. It may be called more than once for a change, and concurrently for several batches. It
 * returns the latencies of its requests to another cluster, in milliseconds.
 */
export type HandleKeys = (keys: readonly Uint8Array[]) => Promise<readonly number[]>

interface KeyHandlerOptions {
  readonly context: BlockContext
  /** The link, as log messages name it. */
  readonly where: string
  /** Records the failures, and computes their backoff. */
  readonly task: BackgroundTask
  readonly signal: AbortSignal
  readonly handle: HandleKeys
}

/** Bounds the memory of the pending keys. It is enough for about 70,000 short keys. */
const PENDING_BYTES_MAX = 16 << 20
/** The approximate memory of a pending key, apart from its text. */
const PENDING_OVERHEAD_BYTES = 200
/** A change that has waited this long belongs to a backlog. */
const DELAYED_MS = 1_000
const BAD_KEY_RETRY_MS = 2_000

/** A change that waits for an attempt, or is in flight. */
interface Pending extends Backlog {
  readonly key: string
  readonly sequence: number
  waitingSinceMs: number
  problem: string | undefined
}

/** Keys that wait for an attempt, and the batches that were taken from them and are in flight. */
interface Queue {
  readonly waiting: Map<string, Pending>
  readonly batches: Set<Promise<void>>
}

/** Whether a key itself causes the error: it is too long, or its conflict-resolution metadata (tag) is malformed. */
const isBadKey = (error: unknown): boolean => hasCode(error, 'invalid') || hasCode(error, 'corrupt')

/** Handles keys in concurrent batches. A key that fails is retried in the background, so that it blocks no other key. */
export class KeyHandlers {
  readonly #options: KeyHandlerOptions
  /** The pending changes, in the order of their arrival. */
  readonly #pending = new Set<Pending>()
  #pendingBytes = 0
  #sequence = 0
  // Each queue has a window's worth of batches, so that new writes wait neither for a backlog nor for retries.
  readonly #fresh: Queue = { waiting: new Map(), batches: new Set() }
  readonly #delayed: Queue = { waiting: new Map(), batches: new Set() }
  readonly #failed: Queue = { waiting: new Map(), batches: new Set() }
  /** A key is in one batch at a time, because two commits of it would conflict. */
  readonly #keysInFlight = new Set<string>()
  readonly #window = new BatchWindow()
  /** The number of batches of failed keys that may start without waiting for `#retryTimer`. */
  #retriesAllowed = 0
  /** It shrinks while retries fail, which separates a key that always fails from the others of its batch. */
  #retryKeysMax = BATCH_KEYS_MAX
  #startTimer: Timer | undefined
  #retryTimer: Timer | undefined

  constructor(options: KeyHandlerOptions) {
    this.#options = options
  }

  /** Whether the pending keys have reached their memory limit. */
  get isFull(): boolean {
    return this.#pendingBytes >= PENDING_BYTES_MAX
  }

  /** Whether enough keys wait for their first attempt to fill the window twice. */
  get isBusy(): boolean {
    return this.#fresh.waiting.size + this.#delayed.waiting.size >= 2 * this.#window.size * BATCH_KEYS_MAX
  }

  get backlog(): Backlog {
    return combineBacklogs(this.#pending)
  }

  /** Adds a key, in the form of `keyToText`. Returns false, and adds nothing, if it is new and `isFull` is set. */
  tryAdd(key: string, waitingSinceMs: number): boolean {
    if (this.isFull && this.#waitingOf(key) === undefined) return false
    this.add(key, waitingSinceMs)
    return true
  }

  add(key: string, waitingSinceMs: number): void {
    const waiting = this.#waitingOf(key)
    if (waiting !== undefined) {
      // The attempt that the key waits for will see this change too.
      waiting.waitingSinceMs = Math.min(waiting.waitingSinceMs, waitingSinceMs)
      return
    }
    const pending = { key, sequence: this.#sequence++, waitingSinceMs, problem: undefined }
    this.#pending.add(pending)
    this.#pendingBytes += key.length + PENDING_OVERHEAD_BYTES
    this.#fresh.waiting.set(key, pending)
    // The timer lets keys that arrive together share a batch.
    this.#startTimer ??= this.#options.context.runtime.timer(0, () => {
      this.#startTimer = undefined
      this.#startBatches()
    })
  }

  /** Returns a function that checks whether every key that was added before this call has been handled. */
  mark(): () => boolean {
    const sequence = this.#sequence
    return () => {
      const [oldest] = this.#pending
      return oldest === undefined || oldest.sequence >= sequence
    }
  }

  /** Waits for the attempts in flight. Call it after the signal has aborted. */
  async close(): Promise<void> {
    this.#startTimer?.cancel()
    this.#retryTimer?.cancel()
    await Promise.all([...this.#fresh.batches, ...this.#delayed.batches, ...this.#failed.batches])
  }

  #waitingOf(key: string): Pending | undefined {
    return this.#fresh.waiting.get(key) ?? this.#delayed.waiting.get(key) ?? this.#failed.waiting.get(key)
  }

  #startBatches(): void {
    if (this.#options.signal.aborted) return
    this.#moveDelayedKeys()
    for (const queue of [this.#fresh, this.#delayed]) while (this.#startBatch(queue, BATCH_KEYS_MAX));
    while (this.#retriesAllowed > 0 && this.#startBatch(this.#failed, this.#retryKeysMax))
      this.#retriesAllowed--
    if (this.#failed.waiting.size === 0) this.#retriesAllowed = 0
  }

  #moveDelayedKeys(): void {
    const nowMs = this.#options.context.runtime.clock.wallMs()
    for (const [key, pending] of this.#fresh.waiting) {
      if (nowMs - pending.waitingSinceMs < DELAYED_MS) return
      this.#fresh.waiting.delete(key)
      this.#delayed.waiting.set(key, pending)
    }
  }

  /** Returns false if the window is full, or no key can start. */
  #startBatch({ waiting, batches }: Queue, keysMax: number): boolean {
    if (batches.size >= this.#window.size) return false
    const batch: Pending[] = []
    for (const [key, pending] of waiting) {
      if (this.#keysInFlight.has(key)) continue
      waiting.delete(key)
      this.#keysInFlight.add(key)
      if (batch.push(pending) === keysMax) break
    }
    if (batch.length === 0) return false
    const attempt = this.#attempt(batch).then(() => {
      batches.delete(attempt)
      this.#startBatches()
    })
    batches.add(attempt)
    return true
  }

  /** Never rejects. */
  async #attempt(batch: readonly Pending[]): Promise<void> {
    const { handle, signal } = this.#options
    try {
      this.#window.succeeded(await handle(batch.map(({ key }) => keyFromText(key))))
    } catch (error) {
      if (signal.aborted) return
      if (!isBadKey(error) || batch.length === 1) return this.#batchFailed(batch, error)
      // The error does not say which key is bad.
      await Promise.all(batch.map((pending) => this.#attempt([pending])))
      return
    }
    this.#batchSucceeded(batch)
  }

  #batchSucceeded(batch: readonly Pending[]): void {
    for (const pending of batch) {
      this.#keysInFlight.delete(pending.key)
      this.#remove(pending)
    }
    if (!isRetry(batch)) return
    this.#options.task.succeeded()
    this.#retryKeysMax = BATCH_KEYS_MAX
    // Each success allows two retries, so that the backlog of an outage drains without waiting for the timer.
    this.#retriesAllowed = 2
  }

  #batchFailed(batch: readonly Pending[], error: unknown): void {
    const { context, task } = this.#options
    if (isBadKey(error)) this.#logBadKey(batch[0]!.key, error)
    else {
      this.#window.failed()
      if (isRetry(batch)) this.#retryKeysMax = Math.ceil(this.#retryKeysMax / 2)
    }
    const problem = errorText(error)
    for (const pending of batch) {
      const { key } = pending
      // The retry also covers a change that arrived during this attempt.
      const newer = this.#waitingOf(key)
      if (newer !== undefined) this.#remove(newer)
      this.#fresh.waiting.delete(key)
      this.#delayed.waiting.delete(key)
      this.#keysInFlight.delete(key)
      pending.waitingSinceMs = Math.min(pending.waitingSinceMs, (newer ?? pending).waitingSinceMs)
      pending.problem = problem
      this.#failed.waiting.set(key, pending)
    }
    // All batches fail together in an outage, so only one failure for each round of retries counts toward the backoff.
    this.#retryTimer ??= context.runtime.timer(
      isBadKey(error) ? BAD_KEY_RETRY_MS : task.failed(error),
      () => {
        this.#retryTimer = undefined
        this.#retriesAllowed++
        this.#startBatches()
      },
    )
  }

  #remove(pending: Pending): void {
    this.#pending.delete(pending)
    this.#pendingBytes -= pending.key.length + PENDING_OVERHEAD_BYTES
  }

  #logBadKey(key: string, error: unknown): void {
    const { context, where } = this.#options
    const shown = new TextDecoder().decode(keyFromText(key)).slice(0, 100)
    logOf(context).warnOnce(
      { event: 'link-key-failed', where, key: shown, err: error },
      `${where}: cannot copy the key ${JSON.stringify(shown)}; other keys continue: ${errorText(error)}`,
    )
  }
}

const isRetry = (batch: readonly Pending[]): boolean => batch[0]!.problem !== undefined
