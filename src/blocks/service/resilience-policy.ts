import { backoffMs } from '../../foundation/backoff.ts'
import { checkOptions, type Names } from '../../foundation/check-names.ts'
import { DureError } from '../../foundation/errors.ts'
import { checkResourceName } from '../../foundation/resource-name.ts'
import { described } from '../../foundation/text/described.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { type BlockRuntime, sleep } from '../core/block-context.ts'
import { callHook, logOf, reportTrouble } from '../core/monitor.ts'
import { checkOnTrouble, type OnTrouble } from '../core/trouble.ts'
import { guardReporter } from './breaker-rows.ts'
import { CallContext, currentContext } from './call-context.ts'
import { keyOfCall, keysOfAttempts } from './derived-keys.ts'
import { withUnknownOutcome } from './network-error.ts'
import { Breaker, type BreakerOptions, type BreakerState, type CallOutcome } from './policy/breaker.ts'
import { Bulkhead, type BulkheadOptions } from './policy/bulkhead.ts'
import { CALL_BACKOFF } from './policy/call-backoff.ts'
import { RetryBudget } from './policy/retry-budget.ts'
import { noTimeLeft, withDeadline } from './with-deadline.ts'

export interface GuardOptions extends BreakerOptions, BulkheadOptions {
  /** The name used in messages. Defaults to the name of the function. */
  readonly name?: string
  /**
   * Pass the result of `open()` to make the circuit breaker visible in the dashboard and in `dure chaos`. The `name`
   * option is then required, and must be a valid service name. The breaker is shown for up to an hour after its last
   * change. An open one disappears 20 seconds after its process has ended.
   */
  readonly reportTo?: { readonly store: KeyValueStore }
  /** The timeout for the wait in the queue and all attempts together (default 5,000). */
  readonly timeoutMs?: number
  /**
   * The maximum number of attempts (default 1). Raise it only if the function is idempotent. Retries use exponential
   * backoff with jitter, and are limited by a retry budget.
   */
  readonly attempts?: number
  /**
   * Decides whether an error is a failure of the dependency. By default, every error is. Other errors, such as "no such
   * user", are rethrown without a retry, and the circuit breaker counts them as successes.
   */
  readonly isFailure?: (error: unknown) => boolean
  /** Called when the circuit breaker changes its state. */
  readonly onBreaker?: (state: BreakerState) => void
  /**
   * With `concurrency: 'adaptive'`, called when latency stays high for 30 seconds at the lowest limit, and becomes the
   * new baseline.
   */
  readonly onTrouble?: OnTrouble
}

export interface GuardWithFallback<Arguments extends readonly unknown[], Result> extends GuardOptions {
  /** Provides the result when the call fails, times out, or is rejected by the circuit breaker or the bulkhead. */
  readonly fallback: (error: unknown, ...args: Arguments) => Result | Promise<Result>
}

export type GuardedAnswer<Result> =
  | { readonly value: Result; readonly isFallback: false }
  | { readonly value: Result; readonly isFallback: true; readonly error: unknown }

export type PolicyOutcome<Result> =
  | { readonly value: Result }
  | {
      readonly error: unknown
      /**
       * `failure`: the dependency failed. `expected`: the function threw an error for which `isFailure` returned false.
       * `refused`: the function was not called.
       */
      readonly kind: 'expected' | 'failure' | 'refused'
    }

const guardNames: Names<GuardWithFallback<readonly unknown[], unknown>> = {
  name: 'string',
  reportTo: true,
  timeoutMs: true,
  attempts: true,
  isFailure: 'function',
  onBreaker: 'function',
  onTrouble: true,
  fallback: 'function',
  failureRate: true,
  callsMin: true,
  restMs: true,
  concurrency: true,
  waiting: true,
}

type Run<Arguments extends readonly unknown[], Result> = (...args: Arguments) => Result | Promise<Result>

/** Wraps a function in a timeout, a bulkhead, a circuit breaker and retries. It implements the public `guard`. */
export class ResiliencePolicy<Arguments extends readonly unknown[], Result> {
  readonly #runtime: BlockRuntime
  readonly #run: Run<Arguments, Result>
  readonly #options: GuardOptions
  readonly #name: string
  readonly #timeoutMs: number
  readonly #attempts: number
  readonly #breaker: Breaker
  readonly #bulkhead: Bulkhead
  readonly #budget = new RetryBudget()
  readonly #report: ((state: BreakerState) => void) | undefined
  /** The number of functions that have timed out, and still hold their concurrency slots. */
  #overrunning = 0
  #lastSuccessMs = Number.NEGATIVE_INFINITY
  #lastSuccessTookMs = 0
  /** Whether a call has had its whole time without returning, and no call has succeeded since it started. */
  #isHanging = false

  constructor(runtime: BlockRuntime, run: Run<Arguments, Result>, options: GuardOptions) {
    checkGuard(run, options)
    this.#runtime = runtime
    this.#run = run
    this.#options = { ...options }
    this.#name = options.name ?? (run.name === '' ? 'the function' : run.name)
    this.#timeoutMs = options.timeoutMs ?? 5_000
    this.#attempts = options.attempts ?? 1
    this.#breaker = new Breaker(options)
    this.#report = options.reportTo && guardReporter({ store: options.reportTo.store, runtime }, this.#name)
    this.#bulkhead = new Bulkhead(options, (error) =>
      reportTrouble({ runtime }, this.#options.onTrouble, {
        kind: 'unusual',
        where: this.#name,
        error,
        summary: 'unusual calls',
      }),
    )
  }

  /** Never rejects: errors are returned in the outcome. */
  async call(args: Arguments): Promise<PolicyOutcome<Result>> {
    const { clock } = this.#runtime
    const nowMs = clock.monotonicMs()
    if (!this.#breaker.wouldAdmit(nowMs)) return { error: this.#breakerOpenError(), kind: 'refused' }
    const outer = currentContext()
    const deadlineMs = nowMs + this.#timeoutMs
    const idempotencyKey =
      outer?.deriveKey &&
      keyOfCall(outer.deriveKey, [this.#options.name || this.#run.name || String(this.#run), args], () =>
        this.#warnOfAmbiguousKey(),
      )
    const attemptKeys = outer?.deriveKey && keysOfAttempts(outer.deriveKey)
    let hasReturned = false
    const hasEnded = (): boolean => hasReturned
    const call = new CallContext(clock, { deadlineMs, outer, hasEnded })
    if (!this.#bulkhead.enter()) {
      try {
        // A trial needs its whole time. Queued trials would all be cut short, and the breaker would never close.
        if (this.#breaker.state !== 'closed') throw this.#breakerOpenError()
        await call.queue(
          withDeadline(
            this.#runtime,
            call,
            `${this.#name} did not get a concurrency slot`,
            this.#bulkhead.wait(call.signal),
            'failed',
          ),
        )
      } catch (error) {
        if (this.#overrunning > 0 && error instanceof DureError)
          error.message += `; ${this.#overrunning} calls have timed out and not returned: pass currentCall().signal to what they await`
        return { error, kind: 'refused' }
      }
    }
    let running: Promise<Result> | undefined
    const run = (): Result | Promise<Result> => {
      const result = this.#run(...args)
      // Subscribe only once, because a query builder runs its query on each call of `then`.
      return isPromise(result) ? (running = Promise.resolve(result)) : result
    }
    const leave = (): void => {
      hasReturned = true
      this.#bulkhead.leave()
    }
    let context = call
    try {
      if (call.leftMs === 0) return { error: noTimeLeft(this.#name), kind: 'refused' }
      this.#budget.countCall()
      for (let attempt = 1, isUnknown = false; ; attempt++) {
        context = new CallContext(clock, {
          deadlineMs,
          idempotencyKey,
          deriveKey: attemptKeys?.(),
          outer: call,
          hasEnded,
        })
        let outcome = await this.#attempt(context, run)
        if (!('error' in outcome)) return outcome
        isUnknown ||= outcome.error instanceof DureError && outcome.error.outcome === 'unknown'
        if (isUnknown && outcome.kind !== 'expected')
          outcome = { ...outcome, error: withUnknownOutcome(outcome.error) }
        if (outcome.kind !== 'failure' || attempt >= this.#attempts) return outcome
        const delayMs = backoffMs(CALL_BACKOFF, attempt - 1, this.#runtime.random.next())
        if (call.leftMs <= delayMs || !this.#budget.take(clock.monotonicMs())) return outcome
        await sleep(this.#runtime, delayMs)
      }
    } finally {
      if (context.isAborted) void this.#awaitOverrun(running).then(leave)
      else leave()
    }
  }

  /** Waits for a function that has timed out. Its result is dropped, because the caller already has the timeout. */
  async #awaitOverrun(running: Promise<Result> | undefined): Promise<void> {
    this.#overrunning++
    await Promise.allSettled([running])
    this.#overrunning--
  }

  async #attempt(context: CallContext, run: Run<[], Result>): Promise<PolicyOutcome<Result>> {
    const { clock } = this.#runtime
    const before = this.#breaker.state
    const startMs = clock.monotonicMs()
    const permit = this.#breaker.enter(startMs)
    if (permit === 0) return { error: this.#breakerOpenError(), kind: 'refused' }
    if (before !== this.#breaker.state) this.#reportBreakerState()
    let outcome: PolicyOutcome<Result>
    try {
      const result = context.run(run)
      outcome = { value: isPromise(result) ? await this.#withDeadline(context, result) : result }
    } catch (error) {
      const isFailure = context.isAborted || ((await this.#isFailure(error)) ?? true)
      outcome = { error, kind: isFailure ? 'failure' : 'expected' }
    }
    const during = this.#breaker.state
    const nowMs = clock.monotonicMs()
    let verdict: CallOutcome = 'error' in outcome && outcome.kind === 'failure' ? 'failure' : 'success'
    // The caller's deadline left less time than the dependency needed when it was healthy.
    const wasRushed = context.isExpired && context.deadlineMs - startMs < this.#lastSuccessTookMs
    if (verdict === 'success') {
      this.#lastSuccessTookMs = nowMs - startMs
      this.#lastSuccessMs = nowMs
      this.#isHanging = false
    } else if ((context.isCutShort || wasRushed) && !this.#isHanging) verdict = 'aborted'
    else if (context.isExpired && this.#lastSuccessMs <= startMs) this.#isHanging = true
    this.#breaker.leave(permit, nowMs, verdict)
    this.#bulkhead.record(nowMs, startMs, verdict)
    if (during !== this.#breaker.state) this.#reportBreakerState()
    return outcome
  }

  #warnOfAmbiguousKey(): void {
    logOf({ runtime: this.#runtime }).warnOnce(
      { event: 'ambiguous-key', where: this.#name },
      `${this.#name}: two calls in one request differ only in class instances, so currentCall().idempotencyKey follows their order: also pass a plain argument, such as an id`,
    )
  }

  #isFailure(error: unknown): Promise<boolean | undefined> {
    return callHook({ runtime: this.#runtime }, { hook: 'isFailure', where: this.#name }, () =>
      this.#options.isFailure?.(error),
    )
  }

  #withDeadline<Value>(context: CallContext, work: Promise<Value>): Promise<Value> {
    return withDeadline(this.#runtime, context, `${this.#name} did not return`, work)
  }

  #breakerOpenError(): DureError {
    const retryAfterMs = Math.max(0, this.#breaker.openUntilMs - this.#runtime.clock.monotonicMs())
    const state =
      retryAfterMs > 0
        ? `open for another ${Math.ceil(retryAfterMs / 1_000)} s`
        : 'half-open, and trial calls are in flight'
    return new DureError('unavailable', `${this.#name} failed too often: its circuit breaker is ${state}`, {
      retryable: true,
      retryAfterMs,
    })
  }

  #reportBreakerState(): void {
    const { state } = this.#breaker
    const { onBreaker } = this.#options
    this.#report?.(state)
    if (onBreaker === undefined) return
    void callHook({ runtime: this.#runtime }, { hook: 'onBreaker', where: this.#name }, () =>
      onBreaker(state),
    )
  }
}

const isPromise = <Value>(value: Value | Promise<Value>): value is Promise<Value> =>
  typeof (value as { readonly then?: unknown } | null | undefined)?.then === 'function'

const numericOptions = {
  timeoutMs: { min: 1, advice: 'use a number of milliseconds above 0' },
  attempts: { min: 1, advice: 'use 1 or more' },
  callsMin: { min: 1, advice: 'use 1 or more' },
  restMs: { min: 1, advice: 'use a number of milliseconds above 0' },
  concurrency: { min: 1, advice: "use 1 or more, or 'adaptive'" },
  waiting: { min: 0, advice: 'use 0 or more; 0 disables queueing' },
} as const

function checkGuard(run: unknown, options: GuardOptions): void {
  if (typeof run !== 'function')
    throw new DureError('invalid', `the first argument of guard must be a function; got ${described(run)}`)
  checkOptions<GuardOptions>('guard', options, guardNames)
  checkOnTrouble(options.onTrouble)
  checkReportTo(options)
  checkNumbers(options)
}

export function checkNumbers(options: GuardOptions): void {
  for (const [name, { min, advice }] of Object.entries(numericOptions)) {
    const value = options[name as keyof typeof numericOptions]
    if (name === 'concurrency' && value === 'adaptive') continue
    if (value !== undefined && !(typeof value === 'number' && value >= min)) {
      refuseArgument(`${name} is ${described(value)}`, advice)
    }
  }
  const { failureRate } = options
  if (failureRate !== undefined && !(failureRate > 0 && failureRate <= 1)) {
    refuseArgument(
      `failureRate is ${described(failureRate)}`,
      'use a fraction above 0 and up to 1, such as 0.5',
    )
  }
}

function checkReportTo({ reportTo, name }: GuardOptions): void {
  if (reportTo === undefined) return
  if (typeof reportTo?.store?.put !== 'function') {
    refuseArgument(`reportTo is ${described(reportTo)}`, 'pass the result of await open()')
  }
  if (name === undefined) refuseArgument('a guard with reportTo has no name', "add one: name: 'payments'")
  checkResourceName('guard', name)
}
