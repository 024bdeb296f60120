import { Queue } from '../../../foundation/collections/queue.ts'
import { DureError } from '../../../foundation/errors.ts'
import { AdaptiveLimit } from './adaptive-limit.ts'
import type { CallOutcome } from './breaker.ts'

export interface BulkheadOptions {
  /**
   * The bulkhead: the maximum number of calls in flight (default 100). A guarded function counts until it returns, even
   * after a timeout. `'adaptive'` adjusts the limit to the highest concurrency that does not increase latency, and
   * lowers it, down to two, while more than 10% of the calls fail.
   */
  readonly concurrency?: number | 'adaptive'
  /** The maximum number of calls that wait in the queue (default 100). Further calls fail with `overloaded`. */
  readonly waiting?: number
}

interface Waiter {
  /** Lets the waiting call proceed. Undefined once the call has been aborted. */
  grant: (() => void) | undefined
}

/** Limits the calls in flight and in the queue, so that one slow dependency cannot exhaust the process. */
export class Bulkhead {
  readonly #limit: AdaptiveLimit | { readonly current: number }
  readonly #waitingMax: number
  readonly #queue = new Queue<Waiter>()
  #waiting = 0
  #inFlight = 0

  constructor(
    { concurrency = 100, waiting = 100 }: BulkheadOptions = {},
    onSlow?: (message: string) => void,
  ) {
    this.#limit = concurrency === 'adaptive' ? new AdaptiveLimit({ onSlow }) : { current: concurrency }
    this.#waitingMax = waiting
  }

  /** Passes the latency and the outcome of a call to the adaptive limit, if there is one. */
  record(nowMs: number, startMs: number, outcome: CallOutcome): void {
    if (this.#limit instanceof AdaptiveLimit && outcome !== 'aborted')
      this.#limit.record(nowMs, nowMs - startMs, {
        inFlight: this.#inFlight,
        isFailure: outcome === 'failure',
      })
  }

  /** Takes a concurrency slot if one is free, and returns whether it did. */
  enter(): boolean {
    if (this.#inFlight >= this.#limit.current) return false
    this.#inFlight++
    return true
  }

  /** Resolves when a slot has been granted. Rejects with `signal.reason`, or with `overloaded` if the queue is full. */
  wait(signal: AbortSignal): Promise<void> {
    if (this.#waiting >= this.#waitingMax) {
      const message = `${this.#inFlight} calls are in flight and ${this.#waiting} are queued: call less often, or raise the option concurrency or waiting`
      return Promise.reject(new DureError('overloaded', message, { retryable: true }))
    }
    return new Promise((resolve, reject) => {
      if (signal.aborted) return reject(signal.reason)
      const waiter: Waiter = {
        grant: () => {
          signal.removeEventListener('abort', onAbort)
          resolve()
        },
      }
      const onAbort = (): void => {
        waiter.grant = undefined
        this.#waiting--
        reject(signal.reason)
      }
      signal.addEventListener('abort', onAbort, { once: true })
      this.#waiting++
      this.#queue.push(waiter)
    })
  }

  /** Releases a slot, and grants all free slots in FIFO order. Several can be free if the limit has grown. */
  leave(): void {
    this.#inFlight--
    while (this.#inFlight < this.#limit.current) {
      const next = this.#queue.shift()
      if (next === undefined) return
      if (next.grant === undefined) continue
      this.#waiting--
      this.#inFlight++
      next.grant()
    }
  }
}
