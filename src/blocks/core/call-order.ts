import { DureError } from '../../foundation/errors.ts'
import { withResolvers } from '../../foundation/with-resolvers.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { validateCallOptions } from '../../ports/key-value/validation.ts'
import type { Timer } from '../../runtime/runtime.ts'
import type { BlockContext, BlockRuntime } from './block-context.ts'
import { hasCode } from './classify-error.ts'
import { whenAborted } from './when-aborted.ts'

/** A call without `timeoutMs` waits until the store has not answered the calls before it for this long. */
const SILENCE_MS_MAX = 5_000
/** While the store answers, it waits at most this long, so that lasting overload does not exhaust the memory. */
const WAIT_MS_MAX = 30_000

/** A call that must take effect after this client's earlier calls with the same subject. */
export interface OrderedCall<Request> {
  /** What the call changes, such as `the saga orders/7`. It identifies the queue of calls, and appears in errors. */
  readonly subject: string
  /** The call keeps its position while this is pending, for example during validation. If it rejects, so does the call. */
  readonly request: Request | Promise<Request>
  /** With `tx`, the call waits only for those of its transaction, because others may be waiting for that to end. */
  readonly options: CallOptions & { readonly tx?: unknown }
}

export interface CombinedCall<Request, Result> {
  readonly request: Request
  resolve(result: Result): void
  reject(error: unknown): void
}

/**
 * One attempt for several calls, which all began before it. It reads first and takes from `calls` afterwards, because a
 * call that was taken may have been applied. Calls that it does not settle, as after a conflict, get another attempt.
 * An error rejects the calls that were taken, or all if none was.
 */
export type Attempt<Request, Result> = (
  calls: Iterable<CombinedCall<Request, Result>>,
  options: CallOptions,
) => Promise<void>

interface Queue {
  /** The calls that have not settled, oldest first. */
  readonly calls: Set<QueuedCall>
  /** The call whose attempts are running. It may have timed out meanwhile. */
  leader: QueuedCall | undefined
  answeredAtMs: number
  readonly remove: () => void
}

type Context = Pick<BlockContext, 'runtime' | 'store'>

const queuesOf = new WeakMap<object, Map<string, Queue>>()

/** Calls `run` once the earlier calls have ended, with the time that is left. It must not await a call of the same subject. */
export function inCallOrder<Request, Result>(
  context: Context,
  call: OrderedCall<Request>,
  run: (request: Request, options: CallOptions) => Result | Promise<Result>,
): Promise<Result> {
  return combineInCallOrder<Request, Result>(context, { ...call, kind: undefined }, async ([only], options) =>
    only?.resolve(await run(only.request, options)),
  )
}

/** Like `inCallOrder`, but adjacent waiting calls of the same `kind` share the `attempt` of the first. */
export function combineInCallOrder<Request, Result>(
  { store, runtime }: Context,
  call: OrderedCall<Request> & { readonly kind: string | undefined },
  attempt: Attempt<Request, Result>,
): Promise<Result> {
  const { tx } = call.options
  const queue = queueOf(typeof tx === 'object' && tx !== null ? tx : store, call.subject)
  return new QueuedCall(runtime, queue, call).run(attempt as Attempt<unknown, unknown>) as Promise<Result>
}

function queueOf(owner: object, subject: string): Queue {
  const queues = queuesOf.get(owner) ?? queuesOf.set(owner, new Map()).get(owner)!
  let queue = queues.get(subject)
  if (queue === undefined) {
    const remove = (): void => void queues.delete(subject)
    queue = { calls: new Set(), leader: undefined, answeredAtMs: Number.NEGATIVE_INFINITY, remove }
    queues.set(subject, queue)
  }
  return queue
}

class QueuedCall implements CombinedCall<unknown, unknown> {
  request: unknown
  readonly #runtime: BlockRuntime
  readonly #queue: Queue
  readonly #call: OrderedCall<unknown> & { readonly kind: string | undefined }
  readonly #startMs: number
  readonly #result = withResolvers<unknown>()
  /** `alone` means that the store enforces the call's own timeout and signal, and so reports its exact outcome. */
  #state: 'preparing' | 'ready' | 'taken' | 'alone' | 'settled' = 'preparing'
  #wake: (() => void) | undefined
  /** Set once the call has had to wait for others, or has shared an attempt with them. */
  #timer: Timer | undefined
  #stopListening: (() => void) | undefined

  constructor(
    runtime: BlockRuntime,
    queue: Queue,
    call: OrderedCall<unknown> & { readonly kind: string | undefined },
  ) {
    this.#runtime = runtime
    this.#queue = queue
    this.#call = call
    this.#startMs = runtime.clock.monotonicMs()
  }

  run(attempt: Attempt<unknown, unknown>): Promise<unknown> {
    const queue = this.#queue
    const { request } = this.#call
    queue.calls.add(this)
    queue.leader ??= this
    if (typeof (request as PromiseLike<unknown> | undefined)?.then === 'function')
      (request as PromiseLike<unknown>).then(
        (value) => this.#prepared(value),
        (error: unknown) => this.reject(error),
      )
    else this.#prepared(request)
    if (queue.leader !== this) this.#watchLimits()
    void this.#lead(attempt)
    return this.#result.promise
  }

  resolve(result: unknown): void {
    this.#result.resolve(result)
    this.#leave()
  }

  reject(error: unknown): void {
    this.#result.reject(error)
    this.#leave()
  }

  #prepared(request: unknown): void {
    if (this.#state !== 'preparing') return
    this.request = request
    this.#state = 'ready'
    this.#wake?.()
  }

  #leave(): void {
    this.#state = 'settled'
    this.#queue.calls.delete(this)
    this.#timer?.cancel()
    this.#stopListening?.()
    this.#wake?.()
  }

  /** Each call runs its own attempts, so that they have its trace and its async context. Never rejects. */
  async #lead(attempt: Attempt<unknown, unknown>): Promise<void> {
    const queue = this.#queue
    while (this.#state !== 'settled') {
      if (queue.leader === this && this.#state === 'ready') await this.#attempt(attempt)
      else await new Promise<void>((resolve) => (this.#wake = resolve))
    }
    if (queue.leader !== this) return
    queue.leader = queue.calls.values().next().value
    if (queue.leader === undefined) queue.remove()
    else queue.leader.#wake?.()
  }

  async #attempt(attempt: Attempt<unknown, unknown>): Promise<void> {
    const batch = this.#batch()
    if (batch.length > 1) this.#watchLimits()
    if (this.#timer !== undefined) this.#checkLimits()
    if (this.#state === 'settled') return
    if (batch.length === 1) this.#state = 'alone'
    const calls = { [Symbol.iterator]: () => QueuedCall.#take(batch) }
    let isAnswered = true
    try {
      await attempt(calls, this.#optionsOf(batch))
    } catch (error) {
      isAnswered = !hasCode(error, 'timeout') && !hasCode(error, 'unavailable')
      const taken = batch.filter((call) => call.#state === 'taken')
      for (const call of taken.length > 0 ? taken : batch) call.reject(error)
    }
    if (isAnswered) this.#queue.answeredAtMs = this.#runtime.clock.monotonicMs()
    for (const call of batch) if (call.#state !== 'settled') call.#state = 'ready'
  }

  #batch(): QueuedCall[] {
    const { kind } = this.#call
    if (kind === undefined) return [this]
    const batch: QueuedCall[] = []
    for (const call of this.#queue.calls) {
      if (call.#call.kind !== kind || call.#state !== 'ready') break
      batch.push(call)
    }
    return batch
  }

  static *#take(batch: readonly QueuedCall[]): Generator<QueuedCall> {
    for (const call of batch) {
      if (call.#state === 'ready') call.#state = 'taken'
      if (call.#state !== 'settled') yield call
    }
  }

  /** A shared attempt has no signal and the latest deadline, so that no call's limit ends it for the others. */
  #optionsOf(batch: readonly QueuedCall[]): CallOptions {
    const { signal, timeoutMs } = this.#call.options
    if (this.#timer === undefined) return { signal, timeoutMs }
    const { clock } = this.#runtime
    const deadlineMs = batch.reduce((latestMs, call) => Math.max(latestMs, call.#deadlineMs), 0)
    return {
      signal: batch.length === 1 ? signal : undefined,
      get timeoutMs(): number {
        return Math.max(1, Math.ceil(deadlineMs - clock.monotonicMs()))
      },
    }
  }

  get #deadlineMs(): number {
    const { timeoutMs } = this.#call.options
    if (timeoutMs !== undefined) return this.#startMs + timeoutMs
    return Math.max(this.#startMs, this.#queue.answeredAtMs) + SILENCE_MS_MAX
  }

  #watchLimits(): void {
    if (this.#timer !== undefined) return
    const { signal, timeoutMs } = this.#call.options
    try {
      validateCallOptions({ signal, timeoutMs })
    } catch (error) {
      return this.reject(error)
    }
    this.#checkLimits()
    if (signal && this.#state !== 'settled')
      this.#stopListening = whenAborted(signal, () => this.#checkLimits())
  }

  /** Rejects the call if it was aborted or has timed out, and otherwise sets the timer for the next check. */
  #checkLimits(): void {
    if (this.#state === 'alone' || this.#state === 'settled') return
    const { subject, options } = this.#call
    const nowMs = this.#runtime.clock.monotonicMs()
    const isCapped = options.timeoutMs === undefined && this.#state !== 'taken'
    const leftMs = Math.min(this.#deadlineMs, isCapped ? this.#startMs + WAIT_MS_MAX : Infinity) - nowMs
    const isAborted = options.signal?.aborted === true
    this.#timer?.cancel()
    if (!isAborted && leftMs > 0) {
      this.#timer = this.#runtime.timer(Math.ceil(leftMs), () => this.#checkLimits())
      return
    }
    const outcome = this.#state === 'taken' ? 'unknown' : 'failed'
    const found =
      outcome === 'unknown'
        ? 'its commit was in flight, and may still be applied'
        : 'it was not sent, because it waited for other calls of this process or for the store'
    const message = isAborted
      ? `the signal of a call for ${subject} was aborted: ${found}`
      : `a call for ${subject} timed out after ${Math.round(nowMs - this.#startMs)} ms: ${found}. Check the store, or raise timeoutMs`
    const details = isAborted ? { cause: options.signal!.reason } : { retryable: true }
    this.reject(new DureError(isAborted ? 'aborted' : 'timeout', message, { outcome, ...details }))
  }
}
