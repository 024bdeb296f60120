import { Queue } from '../../../foundation/collections/queue.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { CallOptions } from '../../../ports/key-value/key-value-store.ts'
import { writeObstacleOf } from '../../../ports/key-value/sql-transaction.ts'
import { validateCallOptions } from '../../../ports/key-value/validation.ts'
import { aborted, type BlockContext, sleep } from '../block-context.ts'
import { DrainRate } from './drain-rate.ts'
import { RequestWindow } from './request-window.ts'

export const CALL_TIMEOUT_MS = 5_000
/** The share of its timeout that a call needs however fast the store has been, for pauses such as garbage collection. */
export const SPARE_SHARE = 0.1
/** Waiting calls start in groups of at least this many, so that they can share a request. */
const GROUP_MIN = 48
/** A queue of this length accepts any call. A longer one accepts those that it can reach in time, which bounds its memory. */
export const WAITERS_ACCEPTED = 10_000
/** Keeps a caller that retries at once from blocking the event loop. */
const REFUSAL_DELAY_MS = 10

/** Calls that wait for each other in a burst, such as the adds of a process to one queue. */
export interface CallKind {
  /** Identifies the queue, and names its calls in errors, such as `transactions`. */
  readonly name: string
  /** How to do the same work in fewer calls, such as `use addMany`. */
  readonly advice: string
  /** How many requests a typical call makes, one after another. */
  readonly requests: number
  /** Whether the calls only read, so that a held write lock does not explain their wait. */
  readonly isReadOnly?: boolean
}

interface Waiter {
  readonly deadlineMs: number
  readonly timeoutMs: number
  /** Lets the call start, or rejects it. Undefined once it has been called. */
  end: ((error?: DureError) => void) | undefined
}

/** Makes the calls of one kind wait, in the order of their arrival, while too many of their requests are in flight. */
export class CallQueue {
  readonly #store: BlockContext['store']
  readonly #runtime: BlockContext['runtime']
  readonly #kind: CallKind
  readonly #onIdle: () => void
  readonly #window = new RequestWindow()
  readonly #waiters = new Queue<Waiter>()
  /** The calls that have left the queue, and will send their request in a later microtask. */
  #startingCount = 0
  #drainRate: DrainRate | undefined
  #lastSuccessAtMs = Number.NEGATIVE_INFINITY
  /** The error of the last request that ended, if it timed out. */
  #lastTimeout: DureError | undefined

  constructor({ store, runtime }: BlockContext, kind: CallKind, onIdle: () => void) {
    this.#store = store
    this.#runtime = runtime
    this.#kind = kind
    this.#onIdle = onIdle
  }

  /** Whether a new call may skip `enqueue`. */
  get hasRoom(): boolean {
    return this.#window.room > 0 && this.#waiters.size === 0 && this.#startingCount === 0
  }

  /**
   * Counts a request until it ends, and returns the same promise. `timeoutMs` is that of the whole call, and `isFirst` says
   * whether this is its first request.
   */
  track<Result>(
    response: Promise<Result>,
    isWrite: boolean,
    timeoutMs: number,
    isFirst = true,
  ): Promise<Result> {
    const { clock } = this.#runtime
    const request = this.#window.sent(clock.monotonicMs(), isWrite, timeoutMs)
    const end = (hasSucceeded: boolean, error?: unknown): void => {
      const nowMs = clock.monotonicMs()
      if (hasSucceeded) this.#lastSuccessAtMs = nowMs
      this.#lastTimeout = error instanceof DureError && error.code === 'timeout' ? error : undefined
      if (isFirst) this.#drainRate?.ended(nowMs)
      this.#window.ended(request, nowMs, hasSucceeded, this.#waiters.size > 0)
      this.#advance()
    }
    // The caller gets the error from the returned promise.
    response.then(
      () => end(true),
      (error) => end(false, error),
    )
    return response
  }

  /**
   * Waits for room, and then calls `start` with the time that is left. `start` must pass its request to `track` before it
   * returns. If too little time is left, it is never called.
   */
  async enqueue<Result>(
    { signal, timeoutMs = CALL_TIMEOUT_MS }: CallOptions,
    start: (leftMs: number) => Promise<Result>,
  ): Promise<Result> {
    validateCallOptions({ signal, timeoutMs })
    if (signal?.aborted) throw aborted(signal)
    const { clock } = this.#runtime
    if (this.#waiters.size === 0) this.#drainRate = new DrainRate(clock.monotonicMs())
    if (this.#waiters.size > Math.max(WAITERS_ACCEPTED, this.#drainRate!.countWithin(timeoutMs))) {
      await sleep(this.#runtime, Math.min(REFUSAL_DELAY_MS, timeoutMs))
      throw this.timeoutError(timeoutMs, 'would wait')
    }
    const waiter: Waiter = { deadlineMs: clock.monotonicMs() + timeoutMs, timeoutMs, end: undefined }
    // The call continues after an `await`, so that it keeps its own async context.
    const error = await new Promise<DureError | undefined>((resolve) => {
      const leave = (reason: DureError): void => {
        waiter.end?.(reason)
        this.#advance()
      }
      const timer = this.#runtime.timer(timeoutMs, () => leave(this.timeoutError(timeoutMs)))
      const onAbort = signal && ((): void => leave(aborted(signal)))
      signal?.addEventListener('abort', onAbort!)
      waiter.end = (reason) => {
        waiter.end = undefined
        timer.cancel()
        signal?.removeEventListener('abort', onAbort!)
        resolve(reason)
      }
      this.#waiters.push(waiter)
    })
    if (error !== undefined) throw error
    try {
      const leftMs = waiter.deadlineMs - clock.monotonicMs()
      if (leftMs <= 0) throw this.timeoutError(timeoutMs)
      return start(leftMs)
    } finally {
      this.#startingCount--
      this.#advance()
    }
  }

  /** The error of a call that has waited too long. */
  timeoutError(timeoutMs: number, waited: 'waited' | 'would wait' = 'waited'): DureError {
    const { name, advice, isReadOnly } = this.#kind
    const isAnswering = this.#runtime.clock.monotonicMs() - this.#lastSuccessAtMs < timeoutMs
    const store = isAnswering ? '' : ', none of which succeeded meanwhile'
    // A store forgets its obstacle when the last blocked request times out.
    const lastError = this.#lastTimeout && `for the last of them, ${this.#lastTimeout.message}`
    const obstacle = (isReadOnly ? undefined : writeObstacleOf(this.#store)) ?? lastError
    const remedy = obstacle ?? `limit their concurrency, raise timeoutMs, or ${advice}`
    const message = `the call was never sent, because it ${waited} too long for its timeout of ${Math.round(timeoutMs)} ms behind other ${name} of this process${store}: ${remedy}`
    // A stack trace would double the cost of a refusal, which an overloaded process takes from its successful calls.
    const { stackTraceLimit } = Error
    Reflect.set(Error, 'stackTraceLimit', 0)
    const error = new DureError('timeout', message, { retryable: true })
    Reflect.set(Error, 'stackTraceLimit', stackTraceLimit)
    return error
  }

  #advance(): void {
    const waiters = this.#waiters
    let room = this.#window.room - this.#startingCount
    if (room < Math.min(GROUP_MIN, waiters.size)) room = 0
    const backlog = waiters.size + this.#startingCount + this.#window.count
    for (let first = waiters.first; first !== undefined; first = waiters.first) {
      if (first.end !== undefined) {
        if (room <= 0) return
        if (this.#hasTime(first, backlog)) {
          room--
          this.#startingCount++
          first.end()
        } else first.end(this.timeoutError(first.timeoutMs))
      }
      waiters.shift()
    }
    if (this.#window.count === 0 && this.#startingCount === 0) this.#onIdle()
  }

  /**
   * Whether the call should start. `backlog` is the number of calls that wait or are in flight. If the store may serve
   * them all in time, there is no overload, and a high latency may be that of a single pause.
   *
   * Otherwise the call needs one request to spare, or it would use the store's capacity only to end as `unknown`. A call
   * with half of its time left always starts, so that the latency is measured again.
   */
  #hasTime({ deadlineMs, timeoutMs }: Waiter, backlog: number): boolean {
    const leftMs = deadlineMs - this.#runtime.clock.monotonicMs()
    if (leftMs > 0 && this.#lastTimeout === undefined && backlog <= this.#drainRate!.countWithin(leftMs))
      return true
    const neededMs = Math.min((this.#kind.requests + 1) * this.#window.latencyMs, timeoutMs / 2)
    return leftMs > Math.max(neededMs, timeoutMs * SPARE_SHARE)
  }
}
