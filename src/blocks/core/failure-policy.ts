import { backoffMs, type JitteredBackoff } from '../../foundation/backoff.ts'
import { described } from '../../foundation/text/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import type { BlockContext, BlockRuntime } from './block-context.ts'
import { errorText } from './error-text.ts'
import { callHook, logOf, monitorOf } from './monitor.ts'
import { checkOnTrouble } from './trouble.ts'

/** The default of `retryForMs`. Idempotency keys last a day, at most providers too, which leaves an hour for the last attempt. */
export const RETRY_FOR_MS = 23 * 60 * 60_000
/** The share of a schedule's interval for which its work is retried. The rest lets the last attempt end before the next occurrence. */
const INTERVAL_SHARE = 0.9
/** A handler that is retried by time has no limit of attempts, but must not crash its workers for all that time. */
export const CRASHES_MAX = 5
/** The number of attempts that may reach the default timeout. Each has taken an hour. */
export const HANGS_MAX = 3
/** Work that has been failing for this long is reported to `onTrouble`, and to the alerts. */
export const LONG_FAILURE_MS = 60_000
/** A saga is marked as `stuck` once a step, a compensation or a replay has failed this often. It is still retried. */
export const SAGA_STUCK_AFTER_FAILURES = 5
/**
 * A projection cannot skip an event. It retries forever, and is reported as `stuck` after this many consecutive
 * failures.
 */
export const PROJECTION_STUCK_AFTER_FAILURES = 3

/** The default backoff grows to this, or to a tenth of the time spent failing if that is longer. */
export const BACKOFF_MS_MAX = 5 * 60_000
export const PROJECTION_BACKOFF: JitteredBackoff = { firstMs: 500, maxMs: 30_000, jitter: 'equal' }

/** Maximum delay, about a thousand years. It is bounded because the resulting due time must fit into a row key. */
export const DELAY_MS_MAX = 1_000 * 365 * 24 * 60 * 60_000
/** The longest timeout that a JavaScript timer supports, about 24 days. */
export const TIMEOUT_MS_MAX = 2 ** 31 - 1

/**
 * Requests a retry after a delay that the application chooses. With `snoozeMs`, the failure uses no attempt,
 * and the time of the retries starts again.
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
  /** When the first failed attempt since the last snooze started, in milliseconds since 1970. `afterWait` moves it. */
  readonly failedAt?: number | undefined
  /** The number of attempts since the last snooze that have reached the default timeout. */
  readonly hangs?: number | undefined
}

export type FailureDecision =
  | {
      readonly action: 'retry'
      readonly counts: AttemptCounts
      readonly delayMs: number
      readonly isSnoozed?: true
    }
  | {
      readonly action: 'fail'
      readonly counts: AttemptCounts
      /** The limit that has ended the retries, unless the application has. */
      readonly limit?: 'attempts' | 'time' | 'hangs'
    }
  | { readonly action: 'skip'; readonly counts: AttemptCounts }

/** The options of a handler that concern its failures. `Item` is the job, event or step. */
interface FailureOptions<Item> {
  readonly attempts?: number | undefined
  readonly retryForMs?: number | undefined
  /** The time from the work's occurrence to the next one of its schedule. Without `attempts`, it limits `retryForMs`. */
  readonly intervalMs?: number | undefined
  /** How many crashes use no attempt. If the work is retried by time, one more ends it. */
  readonly crashes?: number | undefined
  readonly backoffMs?: BackoffMs | undefined
  readonly onError?: ((error: unknown, item: Item) => unknown) | undefined
}

interface Handler {
  readonly kind: 'job' | 'event' | 'step' | 'scheduled-run'
  /**
   * The kind and name of the block that runs the handler, as shown in log and error messages, such as `queue mails`.
   */
  readonly where: string
}

/** What the policy needs to know of the attempt that has failed. */
interface FailedRun {
  /** The time that `isLast` got, so that only an attempt that knew itself to be the last runs out of time. */
  readonly startedAtMs: number
  /** The `isOverdue` of its `HandlerRun`. */
  readonly isOverdue?: boolean | undefined
}

/**
 * The one retry rule of jobs, events, steps, compensations and scheduled runs: by time, unless `attempts` is set. The block
 * stores and reports the outcome.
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
    return this.#options.attempts ?? Infinity
  }

  get retryForMs(): number {
    const { retryForMs, attempts, intervalMs = Infinity } = this.#options
    if (attempts !== undefined) return retryForMs ?? Infinity
    return Math.min(retryForMs ?? RETRY_FOR_MS, Math.floor(intervalMs * INTERVAL_SHARE))
  }

  /** How many crashes use no attempt. */
  get freeCrashes(): number {
    return this.#options.crashes ?? 0
  }

  /** The number of crashes that ends the work, whatever attempts are left. */
  get crashesMax(): number {
    const { crashes = CRASHES_MAX - 1 } = this.#options
    return this.retryForMs === Infinity ? Infinity : crashes + 1
  }

  /**
   * Excludes a pause from the time of the retries. Call it before an attempt starts. A wait past the retry's due time counts
   * for at most five minutes, or a tenth of `retryForMs`, whether an operator, a lack of workers or a backlog caused it. If
   * it did not count at all, the retries of a worker that is always late might never end.
   */
  afterWait<Counts extends Pick<AttemptCounts, 'failedAt'>>(
    counts: Counts,
    dueAtMs: number,
    startedAtMs: number,
  ): Counts {
    const pausedMs = Math.floor(startedAtMs - dueAtMs - Math.min(BACKOFF_MS_MAX, this.retryForMs / 10))
    if (counts.failedAt === undefined || pausedMs <= 0) return counts
    return { ...counts, failedAt: counts.failedAt + pausedMs }
  }

  /** Whether an attempt that starts at this time is the last. `counts` includes that attempt. */
  isLast({ counted, failedAt }: AttemptCounts, startedAtMs: number): boolean {
    return counted >= this.attempts || startedAtMs >= (failedAt ?? startedAtMs) + this.retryForMs
  }

  /** Returns the policy for a job, whose own options replace those of its worker. */
  overriddenBy({
    attempts,
    backoffMs,
    intervalMs,
  }: Pick<FailureOptions<Item>, 'attempts' | 'backoffMs' | 'intervalMs'>): FailurePolicy<Item> {
    if (attempts === undefined && backoffMs === undefined && intervalMs === undefined) return this
    const own = {
      intervalMs,
      attempts: attempts ?? this.#options.attempts,
      backoffMs: backoffMs ?? this.#options.backoffMs,
    }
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
    const hasDeadLetters = kind === 'job' || kind === 'event'
    if (verdict === 'skip' && hasDeadLetters) return 'skip'
    for (const name of ['snoozeMs', 'retryInMs'] as const) {
      const delayMs: unknown = (verdict as Partial<Record<typeof name, unknown>> | null | undefined)?.[name]
      if (delayMs !== undefined && this.#isDelay(delayMs, `${name} from onError`))
        return { [name]: delayMs } as RetryLater
    }
    if (!hasDeadLetters) return verdict === 'fail' ? 'fail' : 'retry'
    return verdict === 'dead-letter' ? 'fail' : 'retry'
  }

  /** Applies the limits to the requested action. `before` includes the attempt that has just failed. */
  decide(requested: FailureAction, before: AttemptCounts, run: FailedRun): FailureDecision {
    const { counted, failedAt = Math.floor(run.startedAtMs) } = before
    if (requested === 'fail' || requested === 'skip') return { action: requested, counts: before }
    if (requested !== 'retry' && 'snoozeMs' in requested)
      return {
        action: 'retry',
        counts: { counted: counted - 1 },
        delayMs: requested.snoozeMs,
        isSnoozed: true,
      }
    const hangs = run.isOverdue ? (before.hangs ?? 0) + 1 : before.hangs
    const counts = { counted, failedAt, ...(hangs && { hangs }) }
    if (this.isLast(before, run.startedAtMs))
      return { action: 'fail', counts, limit: counted < this.attempts ? 'time' : 'attempts' }
    if (this.attempts === Infinity && (hangs ?? 0) >= HANGS_MAX)
      return { action: 'fail', counts, limit: 'hangs' }
    const nowMs = this.#context.runtime.clock.wallMs()
    const delayMs = requested === 'retry' ? this.#delayMs(counted, nowMs - failedAt) : requested.retryInMs
    return { action: 'retry', counts, delayMs }
  }

  #delayMs(attempt: number, failingMs: number): number {
    const { runtime } = this.#context
    const { idleWaitSinceMs = Infinity } = monitorOf(this.#context)
    // Slow failures would otherwise make each other's retries due, and `close({ whenIdle })` would last as long as the outage.
    const delayMsMin = attempt > 1 ? runtime.clock.wallMs() - idleWaitSinceMs : 0
    const delayMs = Math.max(
      this.#backoffMs(attempt) ?? retryDelayMs(runtime, attempt, failingMs),
      delayMsMin,
    )
    // The last attempt is made when the time is up, so that every shorter outage is survived.
    return Math.min(delayMs, Math.max(0, this.retryForMs - failingMs))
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
}

/** The default delay before a handler runs again, after `failures` failures in a row that have lasted `failingMs`. */
export function retryDelayMs({ random }: BlockRuntime, failures: number, failingMs = 0): number {
  const maxMs = Math.max(BACKOFF_MS_MAX, Math.min(failingMs, RETRY_FOR_MS) / 10)
  return backoffMs({ firstMs: 1_000, maxMs, jitter: 'equal' }, failures - 1, random.next())
}

const isDelay = (value: unknown): value is number =>
  typeof value === 'number' && value >= 0 && value <= DELAY_MS_MAX

/** Throws `invalid` unless the option is a valid delay. */
export function checkDelay(name: string, value: unknown): void {
  if (!isDelay(value))
    refuseArgument(`${name} is ${described(value)}`, 'use a number of milliseconds from 0, up to 1,000 years')
}

/** Throws `invalid` unless this is a valid timeout of a handler. */
export function checkHandlerTimeout(name: string, value: unknown): void {
  if (value === Infinity || (typeof value === 'number' && value > 0 && value <= TIMEOUT_MS_MAX)) return
  refuseArgument(
    `${name} is ${described(value)}`,
    `use milliseconds above 0 and at most ${TIMEOUT_MS_MAX}, or Infinity`,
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
  const { onError, onTrouble, backoffMs: backoff, timeoutMs } = options
  if (backoff !== undefined && typeof backoff !== 'function' && !isDelay(backoff))
    refuseArgument(
      `backoffMs is ${described(backoff)}`,
      'use milliseconds, or a function from the attempt to milliseconds',
    )
  if (timeoutMs !== undefined) checkHandlerTimeout('timeoutMs', timeoutMs)
  if (onError !== undefined && typeof onError !== 'function') {
    refuseArgument(`onError is ${described(onError)}`, 'pass a function')
  }
  if (options.outageMs !== undefined)
    refuseArgument(
      'outageMs is not an option, because workers have no circuit breaker',
      'remove it, and attempts too: work is then retried for 23 hours, or for retryForMs',
    )
  checkOnTrouble(onTrouble)
}
