import { DureError, type ErrorCode } from '../../foundation/errors.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'

const TIMEOUT_MS = 5_000

/**
 * Tracks one call of a store method across all its requests and retries: its deadline, interruption and outcome. Once
 * an attempt may have taken effect, the call's outcome stays `unknown` even if the server rejects a later attempt.
 */
export class Call {
  readonly timeoutMs: number
  readonly #deadlineMs: number
  #interrupted: DureError | undefined
  #interruptWait: ((error: DureError) => void) | undefined
  /** Whether the call may have taken effect. */
  isOutcomeUnknown = false
  /** Why the last attempt failed. */
  problem: string

  constructor(timeoutMs: number = TIMEOUT_MS, problem = 'there was no response') {
    this.timeoutMs = timeoutMs
    this.problem = problem
    this.#deadlineMs = performance.now() + timeoutMs
  }

  get remainingMs(): number {
    return this.#deadlineMs - performance.now()
  }

  /**
   * Whether the call was aborted or its store was closed. If so, the call's current or next wait throws `aborted` or
   * `closed`.
   */
  get isInterrupted(): boolean {
    return this.#interrupted !== undefined
  }

  /** Interrupts the current wait, or the next one. */
  interrupt(code: 'aborted' | 'closed', message: string, cause?: unknown): void {
    if (this.#interrupted !== undefined) return
    this.#interrupted = new DureError(code, message, { cause })
    this.#interruptWait?.(this.#interrupted)
  }

  /**
   * Waits up to `limitMs` for the operation that `start` begins, and resolves to undefined on timeout.
   * `start` returns a cancel function, which is called if the wait ends without a result.
   */
  wait<Value>(
    limitMs: number,
    start: (resolve: (value: Value) => void) => () => void,
  ): Promise<Value | undefined> {
    if (this.#interrupted !== undefined) return Promise.reject(this.#withOutcome(this.#interrupted))
    return new Promise((resolve, reject) => {
      let isOver = false
      const finish = (then: () => void): void => {
        if (isOver) return
        isOver = true
        clearTimeout(timer)
        this.#interruptWait = undefined
        then()
      }
      const timer = setTimeout(
        () => {
          giveUp()
          finish(() => resolve(undefined))
        },
        Math.max(0, limitMs),
      )
      this.#interruptWait = (error) => {
        giveUp()
        finish(() => reject(this.#withOutcome(error)))
      }
      let giveUp = () => {}
      giveUp = start((value) => finish(() => resolve(value)))
    })
  }

  /** Waits for a promise that other calls also await. Resolves to undefined at the deadline. */
  waitForShared<Value>(
    shared: Promise<Value>,
  ): Promise<{ readonly value: Value } | { readonly error: unknown } | undefined> {
    return this.wait(this.remainingMs, (resolve) => {
      shared.then(
        (value) => resolve({ value }),
        (error: unknown) => resolve({ error }),
      )
      return () => {}
    })
  }

  pause(delayMs: number): Promise<undefined> {
    return this.wait<undefined>(Math.min(delayMs, this.remainingMs), () => () => {})
  }

  /** Creates an error whose outcome is `unknown` if the call may have taken effect. */
  error(
    code: ErrorCode,
    message: string,
    options: { readonly retryable?: boolean; readonly cause?: unknown } = {},
  ): DureError {
    return new DureError(code, message, { ...options, outcome: this.isOutcomeUnknown ? 'unknown' : 'failed' })
  }

  timeoutError(): DureError {
    const message = `the call timed out after ${Math.round(this.timeoutMs)} ms: ${this.problem}`
    return this.error('timeout', message, { retryable: true })
  }

  #withOutcome({ code, message, cause }: DureError): DureError {
    return this.error(code, message, { cause })
  }
}

/** The calls in flight on one store. Interrupts them when the store closes or their signal aborts. */
export class Calls {
  readonly #open = new Set<Call>()
  readonly #idle: (() => void)[] = []
  readonly #problem: string | undefined
  #isClosed = false

  /**
   * `problem` is the default explanation in a call's timeout error. A failed attempt replaces it with a specific one.
   */
  constructor(problem?: string) {
    this.#problem = problem
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  async run<Result>(
    options: CallOptions | undefined,
    body: (call: Call) => Promise<Result>,
  ): Promise<Result> {
    if (this.#isClosed) throw new DureError('closed', 'the store was closed before this call')
    const signal = options?.signal
    if (signal?.aborted === true) throw aborted(signal)
    const call = new Call(options?.timeoutMs, this.#problem)
    const abort = (): void => call.interrupt('aborted', 'the call was aborted by its signal', signal?.reason)
    signal?.addEventListener('abort', abort)
    this.#open.add(call)
    try {
      return await body(call)
    } finally {
      signal?.removeEventListener('abort', abort)
      this.#open.delete(call)
      if (this.#open.size === 0) for (const tell of this.#idle.splice(0)) tell()
    }
  }

  /** Refuses new calls, and gives the calls in flight `timeoutMs` to finish. */
  async close(timeoutMs: number): Promise<void> {
    this.#isClosed = true
    if (this.#open.size === 0) return
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, timeoutMs)
      this.#idle.push(() => {
        clearTimeout(timer)
        resolve()
      })
    })
    for (const call of this.#open) call.interrupt('closed', 'the store was closed during this call')
  }
}

export const aborted = (signal: AbortSignal): DureError =>
  new DureError('aborted', 'the call was aborted before it took effect', { cause: signal.reason })
