import { DureError } from '../../../foundation/errors.ts'
import { Queue } from '../../../foundation/queue.ts'
import { AdaptiveLimit } from './adaptive-limit.ts'

export interface BulkheadOptions {
  /**
   * The maximum number of calls in flight (default 100). `'adaptive'` adjusts the limit to the highest concurrency that
   * does not increase latency.
   */
  readonly concurrency?: number | 'adaptive'
  /** The maximum number of calls that wait in the queue (default 100). Further calls fail with `overloaded`. */
  readonly waiting?: number
}

interface Waiting {
  /** Undefined once the call has been aborted. */
  begin: (() => void) | undefined
}

/** Limits the calls in flight and in the queue, so that one slow dependency cannot exhaust the process. */
export class Bulkhead {
  readonly #limit: AdaptiveLimit | { readonly current: number }
  readonly #waitingMax: number
  readonly #line = new Queue<Waiting>()
  #waiting = 0
  #running = 0

  constructor(
    { concurrency = 100, waiting = 100 }: BulkheadOptions = {},
    onSlow?: (finding: string) => void,
  ) {
    this.#limit = concurrency === 'adaptive' ? new AdaptiveLimit({ onSlow }) : { current: concurrency }
    this.#waitingMax = waiting
  }

  /** Passes the latency and the outcome of a call to the adaptive limit, if there is one. */
  learn(nowMs: number, tookMs: number, isFailure: boolean): void {
    if (this.#limit instanceof AdaptiveLimit)
      this.#limit.ended(nowMs, tookMs, { running: this.#running, isFailure })
  }

  /** Takes a concurrency slot if one is free, and returns whether it did. */
  enter(): boolean {
    if (this.#running >= this.#limit.current) return false
    this.#running++
    return true
  }

  /** Resolves when a slot has been granted. Rejects with `signal.reason`, or with `overloaded` if the queue is full. */
  wait(signal: AbortSignal): Promise<void> {
    if (this.#waiting >= this.#waitingMax) {
      const message = `${this.#running} calls are under way and ${this.#waiting} wait: call less often, or give it more concurrency`
      return Promise.reject(new DureError('overloaded', message, { retryable: true }))
    }
    return new Promise((resolve, reject) => {
      if (signal.aborted) return reject(signal.reason)
      const place: Waiting = {
        begin: () => {
          signal.removeEventListener('abort', leave)
          resolve()
        },
      }
      const leave = (): void => {
        place.begin = undefined
        this.#waiting--
        reject(signal.reason)
      }
      signal.addEventListener('abort', leave, { once: true })
      this.#waiting++
      this.#line.push(place)
    })
  }

  /** Releases a slot, and grants all free slots in FIFO order. Several can be free if the limit has grown. */
  leave(): void {
    this.#running--
    while (this.#running < this.#limit.current) {
      const next = this.#line.shift()
      if (next === undefined) return
      if (next.begin === undefined) continue
      this.#waiting--
      this.#running++
      next.begin()
    }
  }
}
