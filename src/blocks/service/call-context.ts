import { AsyncLocalStorage } from 'node:async_hooks'
import type { Clock } from '../../runtime/clock.ts'

/**
 * The deadline and idempotency key of the current call, which is either an incoming HTTP request or a call of a
 * function wrapped with `guard`.
 */
export interface CurrentCall {
  /** Aborts when the deadline has passed, and the caller no longer waits for the result. */
  readonly signal: AbortSignal
  /** The time left until the deadline. */
  readonly leftMs: number
  /** The idempotency key of the call, if it has one. It is the same on every attempt. */
  readonly idempotencyKey: string | undefined
}

const contexts = new AsyncLocalStorage<CallContext>()

/**
 * Returns the context of the guarded function or the incoming request that is running, or undefined outside of one.
 * Nested service calls and guarded functions inherit its deadline automatically.
 *
 * ```ts
 * const price = guard((sku: string) => fetch(`http://127.0.0.1:3000/${sku}`, { signal: currentCall()!.signal }))
 * ```
 */
export const currentCall = (): CurrentCall | undefined => contexts.getStore()

export const currentContext = (): CallContext | undefined => contexts.getStore()

interface ContextOptions {
  readonly deadlineMs: number
  readonly idempotencyKey?: string | undefined
  /** Whether the caller retries this call. If so, nested calls are not retried, because retries would multiply. */
  readonly isRetried: boolean
}

export class CallContext implements CurrentCall {
  readonly deadlineMs: number
  readonly idempotencyKey: string | undefined
  readonly isRetried: boolean
  readonly #clock: Clock
  /** The controller behind `signal`. It is created on first access, because most functions never use the signal. */
  #controller: AbortController | undefined
  #aborted: { readonly reason: unknown } | undefined
  #derivedKeyCount = 0
  /** Called on the first access to `signal`, so that the owner of the context can start the deadline timer lazily. */
  onSignal: (() => void) | undefined

  constructor(clock: Clock, options: ContextOptions) {
    this.#clock = clock
    this.deadlineMs = options.deadlineMs
    this.idempotencyKey = options.idempotencyKey
    this.isRetried = options.isRetried
  }

  get leftMs(): number {
    return Math.max(0, this.deadlineMs - this.#clock.monotonicMs())
  }

  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController()
      if (this.#aborted !== undefined) this.#controller.abort(this.#aborted.reason)
      else this.onSignal?.()
    }
    return this.#controller.signal
  }

  /** Aborts `signal`, because the caller no longer waits for the result. */
  abort(reason: unknown): void {
    this.#aborted ??= { reason }
    this.#controller?.abort(reason)
  }

  isAbortedBy(reason: unknown): boolean {
    return this.#aborted !== undefined && this.#aborted.reason === reason
  }

  /** Derives the idempotency key of the next nested call. A retry of this call derives the same sequence of keys. */
  nextKey(): string | undefined {
    return this.idempotencyKey === undefined ? undefined : `${this.idempotencyKey}.${++this.#derivedKeyCount}`
  }

  run<Result>(run: () => Result): Result {
    return contexts.run(this, run)
  }
}
