import { BackgroundTask } from '../core/background-task.ts'
import { type BlockContext, pause } from '../core/block-context.ts'
import { hasCode } from '../core/classify-error.ts'
import { errorText } from '../core/error-text.ts'
import { logOf } from '../core/monitor.ts'

export interface KeyHandlerOptions {
  readonly context: BlockContext
  /** The name of the link in messages and health reports, for example `catalogue to us`. */
  readonly name: string
  /** The verb phrase that follows "cannot" in error messages. */
  readonly action: string
  readonly signal: AbortSignal
  /** Processes a changed key. It may be called more than once for a change, and concurrently for several keys. */
  readonly handle: (key: Uint8Array) => Promise<unknown>
  /**
   * Reports the replication backlog: since when the oldest unhandled key has been waiting, and its last error. Both
   * arguments are undefined if there is no backlog.
   */
  readonly onPending?: (sinceMs?: number, problem?: string) => void
}

/**
 * Maximum number of keys handled concurrently. It is high because the remote cluster may have a long round-trip time.
 */
const IN_FLIGHT_MAX = 64
/**
 * Maximum number of failed keys kept for a retry. It bounds memory during an outage: further changes stay unread in the
 * store.
 */
const FAILED_KEYS_MAX = 10_000
const BAD_KEY_RETRY_MS = 2_000
const FULL_POLL_MS = 250

/** A change that is in flight, or waits for a retry. */
interface Pending {
  readonly key: Uint8Array
  readonly sequence: number
  readonly sinceMs: number
  problem?: string
}

/** Whether the key itself causes the error: it is too long, or its conflict-resolution metadata (tag) is malformed. */
const isBadKey = (error: unknown): boolean => hasCode(error, 'invalid') || hasCode(error, 'corrupt')

/** Handles keys concurrently. A key that fails is retried in the background, so that it blocks no other key. */
export class KeyHandlers {
  readonly #options: KeyHandlerOptions
  readonly #task: BackgroundTask
  /** The pending changes, oldest first. */
  readonly #pending = new Set<Pending>()
  readonly #firstAttempts = new Set<Promise<void>>()
  readonly #retries = new Set<Promise<void>>()
  /** The failed keys, in retry order. While there are any, the timer is set or a retry is in flight. */
  readonly #waiting = new Map<string, Pending>()
  #timer: { cancel(): void } | undefined
  /**
   * Whether the current round of retries has already counted a failure. All keys fail together in an outage, so only
   * one failure per round counts toward the backoff.
   */
  #isRoundCounted = false
  #sequence = 0

  constructor(options: KeyHandlerOptions) {
    const { context, name, action } = options
    this.#options = options
    this.#task = new BackgroundTask(context, {
      where: `link ${name}`,
      action,
      worker: { kind: 'link', name },
    })
  }

  /**
   * Starts to handle a changed key, after waiting for capacity. Resolves when the first attempt has started, not when
   * it ends.
   */
  async start(key: Uint8Array): Promise<void> {
    const { context, signal } = this.#options
    while (this.#waiting.size >= FAILED_KEYS_MAX && !signal.aborted) {
      await pause(context.runtime, FULL_POLL_MS, signal)
    }
    while (this.#firstAttempts.size >= IN_FLIGHT_MAX) await Promise.race(this.#firstAttempts)
    // The key already waits for a retry, which will see this change too.
    if (this.#waiting.has(key.join())) return
    const pending = { key, sequence: this.#sequence++, sinceMs: context.runtime.clock.wallMs() }
    this.#pending.add(pending)
    this.#attempt(pending, this.#firstAttempts)
    this.#report()
  }

  /** Returns a function that checks whether every key that was started before this call has been handled. */
  mark(): () => boolean {
    const sequence = this.#sequence
    return () => {
      const [oldest] = this.#pending
      return oldest === undefined || oldest.sequence >= sequence
    }
  }

  /** Waits for the attempts in flight. Call it after the signal has aborted. */
  async close(): Promise<void> {
    this.#timer?.cancel()
    await Promise.all([...this.#firstAttempts, ...this.#retries])
    this.#task.close()
  }

  #attempt(pending: Pending, inFlight: Set<Promise<void>>): void {
    const attempt = this.#options
      .handle(pending.key)
      .finally(() => inFlight.delete(attempt))
      .then(
        () => this.#succeeded(pending),
        (error: unknown) => this.#failed(pending, error),
      )
    inFlight.add(attempt)
  }

  #succeeded(pending: Pending): void {
    this.#pending.delete(pending)
    this.#report()
    if (pending.problem === undefined) return
    this.#task.succeeded()
    // Each success starts two retries, so that the backlog of an outage drains without waiting for the timer.
    this.#retry(2)
  }

  #failed(pending: Pending, error: unknown): void {
    const { context, signal } = this.#options
    if (signal.aborted) return
    const id = pending.key.join()
    const other = this.#waiting.get(id)
    const [older, newer] = other && other.sequence < pending.sequence ? [other, pending] : [pending, other]
    if (newer !== undefined) this.#pending.delete(newer)
    older.problem = errorText(error)
    this.#waiting.set(id, older)
    this.#report()
    let delayMs = BAD_KEY_RETRY_MS
    if (isBadKey(error)) this.#logBadKey(pending.key, error)
    else if (!this.#isRoundCounted) {
      this.#isRoundCounted = true
      delayMs = this.#task.failed(error)
    }
    this.#timer ??= context.runtime.timer(delayMs, () => {
      this.#timer = undefined
      this.#isRoundCounted = false
      this.#retry(IN_FLIGHT_MAX)
    })
  }

  #retry(count: number): void {
    const inFlightMax = Math.min(this.#retries.size + count, IN_FLIGHT_MAX)
    for (const [id, pending] of this.#waiting) {
      if (this.#retries.size >= inFlightMax || this.#options.signal.aborted) return
      this.#waiting.delete(id)
      this.#attempt(pending, this.#retries)
    }
  }

  #logBadKey(key: Uint8Array, error: unknown): void {
    const { context, name } = this.#options
    const [where, shown] = [`link ${name}`, new TextDecoder().decode(key).slice(0, 100)]
    logOf(context).warnOnce(
      { event: 'link-key-failed', where, key: shown, err: error },
      `${where}: cannot copy the key ${JSON.stringify(shown)}; other keys continue: ${errorText(error)}`,
    )
  }

  #report(): void {
    const [oldest] = this.#pending
    this.#options.onPending?.(oldest?.sinceMs, oldest?.problem)
  }
}
