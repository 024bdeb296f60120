import { backoffMs, type JitteredBackoff } from '../../foundation/backoff.ts'
import { described } from '../../foundation/text/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import type { BlockContext, BlockRuntime } from './block-context.ts'
import { errorText } from './error-text.ts'
import { callHook, logOf } from './monitor.ts'
import { checkOnTrouble } from './trouble.ts'

export const DEFAULT_ATTEMPTS = 5
/** A handler that is retried by time has no limit of attempts, but must not crash its workers for all that time. */
export const CRASHES_MAX = 5
/**
 * The default of `outageMs`: how long a job's failures are exempt from the retry limit while the circuit breaker is
 * open. One hour covers most outages. Without a limit, a queue in which every job is broken would look like an endless
 * outage, and its jobs would never be dead-lettered.
 */
export const DEFAULT_OUTAGE_MS = 60 * 60_000
/** With `retryForMs`, a job or event that has been failing for this long makes its worker `degraded`. */
export const LONG_FAILURE_MS = 60_000
/** A saga is marked as `stuck` once its compensation or replay has kept failing for this long. */
export const SAGA_STUCK_AFTER_MS = 24 * 60 * 60_000
/**
 * A projection cannot skip an event. It retries forever, and is reported as `stuck` after this many consecutive
 * failures.
 */
export const PROJECTION_STUCK_AFTER_FAILURES = 3

export const HANDLER_BACKOFF: JitteredBackoff = { firstMs: 1_000, maxMs: 60_000, jitter: 'equal' }
/** The default backoff of a handler that is retried by time. */
export const TIMED_BACKOFF: JitteredBackoff = { ...HANDLER_BACKOFF, maxMs: 5 * 60_000 }
export const PROJECTION_BACKOFF: JitteredBackoff = { firstMs: 500, maxMs: 30_000, jitter: 'equal' }

/** Maximum delay, about a thousand years. It is bounded because the resulting due time must fit into a row key. */
export const DELAY_MS_MAX = 1_000 * 365 * 24 * 60 * 60_000
/** The longest timeout that a JavaScript timer supports, about 24 days. */
export const TIMEOUT_MS_MAX = 2 ** 31 - 1

/**
 * Requests a retry after a delay that the application chooses. With `snoozeMs`, the failure counts neither toward the
 * retry limit nor toward opening the circuit breaker.
 */
export type RetryLater = { readonly retryInMs: number } | { readonly snoozeMs: number }

/**
 * What `onError` may return for a job or an event: retry it if it has attempts left, dead-letter it now, drop it, or
 * choose the time of the retry, for example from a `Retry-After` header.
 */
export type AfterError = 'retry' | 'dead-letter' | 'skip' | RetryLater

/**
 * What to do after a handler has thrown. `fail` makes the failure permanent: a job or an event is dead-lettered, and a
 * saga step throws.
 */
export type FailureAction = 'retry' | 'fail' | 'skip' | RetryLater

/** The delay before a retry: a fixed number, or a function of the attempt that has failed, starting at 1. */
export type BackoffMs = number | ((attempt: number) => number)

/** The attempts of one job, event or step. Consumer groups store this object, so its field names are fixed. */
export interface AttemptCounts {
  /** The number of attempts that count toward the retry limit. */
  readonly counted: number
  /**
   * The number of attempts that failed while the circuit breaker was open. They count toward the retry limit only once
   * the outage has lasted for `outageMs`.
   */
  readonly spared?: number
  /** The time of the first failure, in milliseconds since 1970. */
  readonly failedAt?: number
}

export type FailureDecision =
  | {
      readonly action: 'retry'
      readonly counts: AttemptCounts
      readonly delayMs: number
      readonly isSnoozed?: true
    }
  | { readonly action: 'fail'; readonly counts: AttemptCounts; readonly isOutOfTime?: boolean }
  | { readonly action: 'skip'; readonly counts: AttemptCounts }

/** The options of a handler that concern its failures. `Item` is the job, event or step. */
interface FailureOptions<Item> {
  readonly attempts?: number | undefined
  /** How long the handler is retried after its first failure. Its attempts are then unlimited by default. */
  readonly retryForMs?: number | undefined
  /** How many crashes use no attempt. With `retryForMs`, one more ends the work. */
  readonly crashes?: number | undefined
  readonly outageMs?: number | undefined
  readonly backoffMs?: BackoffMs | undefined
  readonly onError?: ((error: unknown, item: Item) => unknown) | undefined
}

interface Handler {
  readonly kind: 'job' | 'event' | 'step'
  /**
   * The kind and name of the block that runs the handler, as shown in log and error messages, such as `queue mails`.
   */
  readonly where: string
}

export type RecordFailure = ((isLast: boolean) => boolean) | 'invalid-data'

/**
 * Decides what happens after the handler of a job, an event or a saga step has thrown. The block stores and reports the
 * outcome.
 */
export class FailurePolicy<Item> {
  readonly #context: BlockContext
  readonly #handler: Handler
  readonly #options: FailureOptions<Item>

  constructor(context: BlockContext, handler: Handler, options: FailureOptions<Item>) {
    this.#context = context
    this.#handler = handler
    this.#options = options
  }

  get attempts(): number {
    return this.#options.attempts ?? (this.#options.retryForMs === undefined ? DEFAULT_ATTEMPTS : Infinity)
  }

  /** The `outageMs` of the circuit breaker. It is 0, which disables the breaker, if only `retryForMs` is set. */
  get outageMs(): number {
    return this.#options.outageMs ?? (this.#options.retryForMs === undefined ? DEFAULT_OUTAGE_MS : 0)
  }

  /** How many crashes use no attempt. */
  get freeCrashes(): number {
    return this.#options.crashes ?? 0
  }

  /** The number of crashes that ends the work, whatever attempts are left. */
  get crashesMax(): number {
    const { retryForMs, crashes = CRASHES_MAX - 1 } = this.#options
    return retryForMs === undefined ? Infinity : crashes + 1
  }

  /** Whether an attempt that starts at this time is the last. `counts` includes that attempt. */
  isLast(counts: AttemptCounts, startedAtMs: number): boolean {
    return counts.counted >= this.attempts || this.#isOutOfTime(counts, startedAtMs)
  }

  #isOutOfTime({ failedAt }: AttemptCounts, startedAtMs: number): boolean {
    return startedAtMs >= (failedAt ?? startedAtMs) + (this.#options.retryForMs ?? Infinity)
  }

  /** Returns the policy for a job, whose own options replace those of its worker. */
  overriddenBy({
    attempts,
    backoffMs,
  }: Pick<FailureOptions<Item>, 'attempts' | 'backoffMs'>): FailurePolicy<Item> {
    if (attempts === undefined && backoffMs === undefined) return this
    const own = { attempts: attempts ?? this.attempts, backoffMs: backoffMs ?? this.#options.backoffMs }
    return new FailurePolicy(this.#context, this.#handler, { ...this.#options, ...own })
  }

  /**
   * Calls `onError`, and returns the action that it requests. Defaults to a retry if `onError` throws or returns no
   * valid action.
   */
  async requestedAction(error: unknown, item: Item): Promise<FailureAction> {
    const { kind, where } = this.#handler
    const verdict = await callHook(this.#context, { hook: 'onError', where }, () =>
      this.#options.onError?.(error, item),
    )
    if (verdict === 'skip' && kind !== 'step') return 'skip'
    for (const name of ['snoozeMs', 'retryInMs'] as const) {
      const delayMs: unknown = (verdict as Partial<Record<typeof name, unknown>> | null | undefined)?.[name]
      if (delayMs !== undefined && this.#isDelay(delayMs, `${name} from onError`))
        return { [name]: delayMs } as RetryLater
    }
    if (kind === 'step') return verdict === 'fail' ? 'fail' : 'retry'
    return verdict === 'dead-letter' ? 'fail' : 'retry'
  }

  /**
   * Applies the limits of attempts and time to the requested action. `counts` includes the attempt that has just failed.
   * `recordFailure` is called only if a retry was requested: it reports the failure to the circuit breaker, and returns
   * whether the breaker is open. Pass `'invalid-data'` instead for a failure that says nothing about an outage.
   * With the `startedAtMs` that `isLast` got, only an attempt that knew itself to be the last runs out of time.
   */
  decide(
    requested: FailureAction,
    counts: AttemptCounts,
    recordFailure?: RecordFailure,
    startedAtMs = this.#context.runtime.clock.wallMs(),
  ): FailureDecision {
    if (requested === 'fail' || requested === 'skip') return { action: requested, counts }
    if (requested !== 'retry' && 'snoozeMs' in requested) {
      const { counted, spared, failedAt } = counts
      return {
        action: 'retry',
        counts: { counted: counted - 1, spared, failedAt },
        delayMs: requested.snoozeMs,
        isSnoozed: true,
      }
    }
    const isLast = this.isLast(counts, startedAtMs)
    const isInvalid = recordFailure === 'invalid-data'
    const isOutage = this.attempts > 1 && !isInvalid && recordFailure?.(isLast) === true
    // The handler knew that this was its last attempt, so it is not repeated even in an outage.
    if (isLast)
      return { action: 'fail', counts, ...(counts.counted < this.attempts && { isOutOfTime: true }) }
    const { runtime } = this.#context
    const { retryForMs } = this.#options
    const { failedAt, ...attempts } = this.#countFailure(counts, isOutage)
    // Without the time of a failure, an open breaker neither holds the retry back nor spends a probe on it.
    const next = isInvalid && retryForMs === undefined ? attempts : { ...attempts, failedAt }
    const leftMs = Math.max(0, failedAt + (retryForMs ?? Infinity) - runtime.clock.wallMs())
    if (requested !== 'retry') return { action: 'retry', counts: next, delayMs: requested.retryInMs }
    const backoff = retryForMs === undefined ? HANDLER_BACKOFF : TIMED_BACKOFF
    const delayMs = this.#backoffMs(counts.counted) ?? retryDelayMs(runtime, next.counted, backoff)
    // The last attempt is made when the time is up, so that every shorter outage is survived.
    return { action: 'retry', counts: next, delayMs: Math.min(delayMs, leftMs) }
  }

  /**
   * Returns the retry delay from the application's `backoffMs` option. Undefined if the option is not set, or if its
   * function throws or returns an invalid delay, which is logged.
   */
  #backoffMs(attempt: number): number | undefined {
    const { backoffMs: own } = this.#options
    if (typeof own !== 'function') return own
    try {
      const delayMs = own(attempt)
      // Cap the delay, because an exponential backoff function reaches huge values or Infinity after enough attempts.
      if (delayMs > DELAY_MS_MAX) return DELAY_MS_MAX
      return this.#isDelay(delayMs, 'the result of backoffMs') ? delayMs : undefined
    } catch (err) {
      const { where } = this.#handler
      logOf(this.#context).error(
        { event: 'hook-failed', where, err },
        `${where}: backoffMs threw: ${errorText(err)}`,
      )
      return undefined
    }
  }

  #isDelay(value: unknown, what: string): value is number {
    if (isDelay(value)) return true
    const { where } = this.#handler
    const message = `${where}: ${what} is ${described(value)}, so the default backoff applies: use a number of milliseconds from 0`
    logOf(this.#context).error({ event: 'hook-failed', where }, message)
    return false
  }

  #countFailure(counts: AttemptCounts, isOutage: boolean): AttemptCounts & { readonly failedAt: number } {
    const nowMs = this.#context.runtime.clock.wallMs()
    const { counted, spared = 0, failedAt = nowMs } = counts
    if (!isOutage) return { counted, spared, failedAt }
    if (nowMs - failedAt < this.outageMs) return { counted: counted - 1, spared: spared + 1, failedAt }
    // The exempt failures count now, but they leave the last attempt.
    return { counted: Math.min(counted + spared, this.attempts - 1), spared: 0, failedAt }
  }
}

/** The delay before a handler runs again after `failures` consecutive failures. */
export const retryDelayMs = ({ random }: BlockRuntime, failures: number, backoff = HANDLER_BACKOFF): number =>
  backoffMs(backoff, failures - 1, random.next())

const isDelay = (value: unknown): value is number =>
  typeof value === 'number' && value >= 0 && value <= DELAY_MS_MAX

/** Throws `invalid` unless the option is a valid delay. */
export function checkDelay(name: string, value: unknown): void {
  if (!isDelay(value))
    refuseArgument(`${name} is ${described(value)}`, 'use a number of milliseconds from 0, up to 1,000 years')
}

/** Throws `invalid` unless a timer can wait this long. */
export function checkTimeout(name: string, value: unknown): void {
  if (!(typeof value === 'number' && value > 0 && value <= TIMEOUT_MS_MAX))
    refuseArgument(
      `${name} is ${described(value)}`,
      `use milliseconds above 0, and at most ${TIMEOUT_MS_MAX}`,
    )
}

/** Validates the limits of a worker or a subscription besides `attempts`. */
export function checkRetryLimits({
  retryForMs,
  crashes,
}: {
  readonly retryForMs?: unknown
  readonly crashes?: unknown
}): void {
  if (retryForMs !== undefined) checkDelay('retryForMs', retryForMs)
  if (crashes !== undefined && !(Number.isSafeInteger(crashes) && (crashes as number) >= 0))
    refuseArgument(`crashes is ${described(crashes)}`, 'use an integer from 0')
}

/**
 * Validates the failure-handling options of a handler, and throws `invalid` for a malformed one. `attempts` is checked
 * by each block instead, because its limit differs between blocks.
 */
export function checkFailureOptions(
  options: { readonly [Name in 'onError' | 'outageMs' | 'onTrouble' | 'backoffMs' | 'timeoutMs']?: unknown },
): void {
  const { onError, outageMs, onTrouble, backoffMs: backoff, timeoutMs } = options
  if (backoff !== undefined && typeof backoff !== 'function' && !isDelay(backoff))
    refuseArgument(
      `backoffMs is ${described(backoff)}`,
      'use milliseconds, or a function from the attempt to milliseconds',
    )
  if (timeoutMs !== undefined) checkTimeout('timeoutMs', timeoutMs)
  if (onError !== undefined && typeof onError !== 'function') {
    refuseArgument(`onError is ${described(onError)}`, 'pass a function')
  }
  if (outageMs !== undefined && !(typeof outageMs === 'number' && outageMs >= 0)) {
    refuseArgument(`outageMs is ${described(outageMs)}`, 'use a number of milliseconds from 0')
  }
  checkOnTrouble(onTrouble)
}
