import { backoffMs, type JitteredBackoff } from '../../foundation/backoff.ts'
import { described } from '../../foundation/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import type { BlockContext, BlockRuntime } from './block-context.ts'
import { hasCode } from './classify-error.ts'
import { callHook } from './monitor.ts'
import { checkOnTrouble } from './trouble.ts'

export const DEFAULT_ATTEMPTS = 5
/**
 * Longer than most outages. If every job fails, poison jobs look like an outage, so the protection of their attempts
 * must end.
 */
export const DEFAULT_OUTAGE_MS = 60 * 60_000
/** A compensation or a saga replay that has failed for this long makes its saga `stuck`. */
export const SAGA_STUCK_AFTER_MS = 24 * 60 * 60_000
/**
 * A projection cannot skip an event. It retries forever, and is reported as `stuck` after this many consecutive
 * failures.
 */
export const PROJECTION_STUCK_AFTER_FAILURES = 3

export const HANDLER_BACKOFF: JitteredBackoff = { firstMs: 1_000, maxMs: 60_000, jitter: 'equal' }
export const PROJECTION_BACKOFF: JitteredBackoff = { firstMs: 500, maxMs: 30_000, jitter: 'equal' }

/** What `onError` may return for a job or an event: retry it if it has attempts left, dead-letter it now, or drop it. */
export type AfterError = 'retry' | 'dead-letter' | 'skip'

/** `fail` is a permanent failure: a job or an event is dead-lettered, and a saga step throws. */
export type FailureAction = 'retry' | 'fail' | 'skip'

/** The attempts of one job, event or step. Consumer groups store this object, so its field names are fixed. */
export interface AttemptCounts {
  /** Attempts that count toward the limit. */
  readonly counted: number
  /**
   * Attempts that failed while the circuit breaker was open. They count only once the outage has lasted for `outageMs`.
   */
  readonly spared?: number
  /** The time of the first failure, in milliseconds since 1970. */
  readonly failedAt?: number
}

export type FailureDecision =
  | { readonly action: 'retry'; readonly counts: AttemptCounts; readonly delayMs: number }
  | { readonly action: 'fail'; readonly counts: AttemptCounts }
  | { readonly action: 'skip'; readonly counts: AttemptCounts }

/** The options of a handler that concern its failures. `Item` is the job, event or step. */
interface FailureOptions<Item> {
  readonly attempts?: number | undefined
  readonly outageMs?: number | undefined
  readonly onError?: ((error: unknown, item: Item) => unknown) | undefined
}

interface Handler {
  readonly kind: 'job' | 'event' | 'step'
  /** Names the block in messages: `queue mails`. */
  readonly where: string
}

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
    return this.#options.attempts ?? DEFAULT_ATTEMPTS
  }

  /** Calls `onError`, and returns the action that it requests. If it throws or returns anything else, that is a retry. */
  async requestedAction(error: unknown, item: Item): Promise<FailureAction> {
    const { kind, where } = this.#handler
    const verdict = await callHook(this.#context, { hook: 'onError', where }, () =>
      this.#options.onError?.(error, item),
    )
    if (kind === 'step') return verdict === 'fail' ? 'fail' : 'retry'
    if (verdict === 'skip') return 'skip'
    // Job data that cannot be decoded now will fail every retry. An event is decoded before its handler is called.
    return verdict === 'dead-letter' || (kind === 'job' && hasCode(error, 'corrupt')) ? 'fail' : 'retry'
  }

  /**
   * Applies the attempt limit to the requested action. `counts` includes the attempt that has just failed.
   * `recordFailure` passes the failure to the circuit breaker, and returns whether that is open; it is called only if a
   * retry was requested.
   */
  decide(requested: FailureAction, counts: AttemptCounts, recordFailure?: () => boolean): FailureDecision {
    if (requested !== 'retry') return { action: requested, counts }
    const next = this.#countFailure(counts, recordFailure?.() ?? false)
    if (next.counted >= this.attempts) return { action: 'fail', counts: next }
    return { action: 'retry', counts: next, delayMs: retryDelayMs(this.#context.runtime, next.counted) }
  }

  #countFailure(counts: AttemptCounts, isOutage: boolean): AttemptCounts {
    const nowMs = this.#context.runtime.clock.wallMs()
    const { outageMs = DEFAULT_OUTAGE_MS } = this.#options
    const { counted, spared = 0, failedAt = nowMs } = counts
    if (!isOutage) return { counted, spared, failedAt }
    if (nowMs - failedAt < outageMs) return { counted: counted - 1, spared: spared + 1, failedAt }
    return { counted: counted + spared, spared: 0, failedAt }
  }
}

/** The delay before a handler runs again after `failures` consecutive failures. */
export const retryDelayMs = ({ random }: BlockRuntime, failures: number, backoff = HANDLER_BACKOFF): number =>
  backoffMs(backoff, failures - 1, random.next())

/** Throws `invalid` for a malformed option. The limit of `attempts` differs between blocks, so each block checks that. */
export function checkFailureOptions(
  options: { readonly [Name in 'onError' | 'outageMs' | 'onTrouble']?: unknown },
): void {
  const { onError, outageMs, onTrouble } = options
  if (onError !== undefined && typeof onError !== 'function') {
    refuseArgument(`onError is ${described(onError)}`, 'pass a function')
  }
  if (outageMs !== undefined && !(typeof outageMs === 'number' && outageMs >= 0)) {
    refuseArgument(`outageMs is ${described(outageMs)}`, 'use a number of milliseconds from 0')
  }
  checkOnTrouble(onTrouble)
}
