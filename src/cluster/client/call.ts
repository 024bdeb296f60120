import { backoffMs, type JitteredBackoff } from '../../foundation/backoff.ts'
import { DureError } from '../../foundation/errors.ts'
import type { Logger } from '../../foundation/logger.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import type { ErrorResponse, Request, Response } from '../wire/envelope/envelope.ts'
import { isOutage, withLostMajority } from '../wire/lost-majority.ts'
import { ATTEMPT_MS_MAX, type AttemptTimeout } from './attempt-timeout.ts'
import type { Route, Transport } from './transport.ts'

export type Done<Value> = (error: DureError | undefined, value: Value | undefined) => void

/** The dependencies shared by all calls of one client. */
export interface CallDependencies {
  readonly runtime: Runtime
  transport: Transport
  isClosed: boolean
  /** Absent in a client that reads no pages. */
  readonly attemptTimeout?: AttemptTimeout
  readonly logger?: Logger | undefined
}

const RETRY_BACKOFF: JitteredBackoff = { firstMs: 10, maxMs: 200, jitter: 'equal' }

/**
 * One client call, including its retries. It retries until it gets a final response or reaches its deadline, and
 * completes exactly once. If any attempt may have taken effect, the call's error has the outcome `unknown`, even if a
 * later attempt is definitely refused.
 */
export class Call<Value> {
  readonly #dependencies: CallDependencies
  readonly #timeoutMs: number
  readonly #deadlineMs: number
  readonly #done: Done<Value>
  readonly #repeatsUnknown: boolean
  readonly #route: Route | undefined
  #attempts = 0
  #unanswered = 0
  #isUnknown = false
  #problem: string | undefined
  #atEnd: (() => void) | undefined

  /** `repeatsUnknown` says whether the call may retry after an attempt that may have taken effect. */
  constructor(
    dependencies: CallDependencies,
    timeoutMs: number,
    done: Done<Value>,
    {
      repeatsUnknown = true,
      route,
    }: { readonly repeatsUnknown?: boolean; readonly route?: Route | undefined } = {},
  ) {
    this.#repeatsUnknown = repeatsUnknown
    this.#route = route
    this.#dependencies = dependencies
    this.#timeoutMs = timeoutMs
    this.#deadlineMs = dependencies.runtime.clock.monotonicMs() + timeoutMs
    this.#done = done
  }

  get attempts(): number {
    return this.#attempts
  }

  /** Whether an attempt may have taken effect. */
  get isUnknown(): boolean {
    return this.#isUnknown
  }

  /** The reason why the last attempt failed. */
  get problem(): string | undefined {
    return this.#problem
  }

  /** Registers a cleanup function, which runs once, right before the call ends or when `endStage` is called. */
  onEnd(run: () => void): void {
    this.#atEnd = run
  }

  /** Runs the cleanup registered with `onEnd`, without ending the call. */
  endStage(): void {
    const run = this.#atEnd
    this.#atEnd = undefined
    run?.()
  }

  succeed(value: Value): void {
    this.endStage()
    this.#done(undefined, value)
  }

  fail(error: DureError): void {
    this.endStage()
    this.#done(error, undefined)
  }

  /**
   * Sends the request, and retries retryable errors until the deadline. `onResponse` receives the successful response;
   * an error that is not retried fails the call.
   */
  send(makeRequest: () => Request, onResponse: (response: Response) => void): void {
    const { runtime, transport, isClosed, attemptTimeout } = this.#dependencies
    if (isClosed) return this.fail(this.#error('closed', 'the client was closed'))
    const sentAtMs = runtime.clock.monotonicMs()
    const leftMs = this.#deadlineMs - sentAtMs
    if (leftMs <= 0) return this.fail(this.#outOfTime(undefined))
    // If the call cannot be retried after a timeout, let this attempt use all the time until the deadline.
    const attemptMs = this.#repeatsUnknown
      ? backoffMs(
          { firstMs: attemptTimeout?.firstMs(sentAtMs) ?? ATTEMPT_MS_MAX, maxMs: leftMs },
          this.#unanswered,
        )
      : leftMs
    this.#attempts++
    const onAttemptEnd = (response: Response): void => {
      if (response.status === 'rows')
        attemptTimeout?.pageArrived(response, sentAtMs, runtime.clock.monotonicMs())
      if (response.status !== 'error') return onResponse(response)
      if (response.outcome === 'unknown') this.#isUnknown = true
      if (response.code === 'timeout') this.#unanswered++
      // The last attempt often goes to a node that is down, so keep the cause that a live node gave earlier.
      const message = isOutage(response)
        ? withLostMajority(response.message, this.#problem)
        : response.message
      this.#problem = message
      const delayMs = Math.max(response.retryAfterMs, this.#retryDelayMs())
      const isInTime = runtime.clock.monotonicMs() + delayMs < this.#deadlineMs
      const mayRepeat = response.retryable && (this.#repeatsUnknown || !this.#isUnknown)
      if (!mayRepeat || !isInTime || this.#dependencies.isClosed)
        return this.fail(this.#refused({ ...response, message }))
      runtime.timer(delayMs, () => this.send(makeRequest, onResponse))
    }
    transport.request(makeRequest(), attemptMs, onAttemptEnd, this.#route)
  }

  /**
   * Suspends the call until it is resumed, is failed, or reaches its deadline. `problem` describes what it
   * was waiting for, for the timeout error.
   */
  park(resume: () => void, problem: () => string | undefined, gaveUp: () => void = () => {}): ParkedCall {
    const { runtime } = this.#dependencies
    let isOver = false
    const timer = runtime.timer(Math.max(0, this.#deadlineMs - runtime.clock.monotonicMs()), () => {
      isOver = true
      gaveUp()
      this.fail(this.#outOfTime(problem()))
    })
    const finish = (then: () => void): void => {
      if (isOver) return
      isOver = true
      timer.cancel()
      then()
    }
    return { resume: () => finish(resume), fail: (error) => finish(() => this.fail(error)) }
  }

  #retryDelayMs(): number {
    return backoffMs(RETRY_BACKOFF, this.#attempts, this.#dependencies.runtime.random.next())
  }

  #outOfTime(problem: string | undefined): DureError {
    const reason = problem ?? this.#problem ?? 'no node responded'
    return this.#error('timeout', `the call timed out after ${Math.round(this.#timeoutMs)} ms: ${reason}`)
  }

  #refused({ code, message, outcome, retryable, retryAfterMs }: ErrorResponse): DureError {
    // A replaced partition refuses the retry of a write that it may have applied. That is an outage, which the next
    // call survives, whereas `unsupported` would tell the caller to give up.
    if (code === 'unsupported' && this.#isUnknown) {
      const problem = `an earlier attempt got no response, and its retry was refused (${message}): read to find out whether it was applied`
      return new DureError('unavailable', problem, { outcome: 'unknown', retryable: true })
    }
    return new DureError(code, message, {
      outcome: this.#isUnknown ? 'unknown' : outcome,
      retryable,
      ...(retryAfterMs > 0 && { retryAfterMs }),
    })
  }

  #error(code: 'closed' | 'timeout', message: string): DureError {
    return new DureError(code, message, {
      outcome: this.#isUnknown ? 'unknown' : 'failed',
      retryable: code === 'timeout',
    })
  }
}

export interface ParkedCall {
  resume(): void
  fail(error: DureError): void
}

/** The error for a response whose type does not match the request. */
export const unexpected = (response: Response): DureError =>
  new DureError(
    'protocol',
    `unexpected response '${response.status}' to this request: check that the client and the nodes run compatible versions of Dure`,
    {
      outcome: 'unknown',
    },
  )
