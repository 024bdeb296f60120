import { Queue } from '../../../foundation/collections/queue.ts'

/** The limit of a store that keeps up. It lets 10,000 calls end in ten round trips. */
export const REQUESTS_MAX = 1_024
const REQUESTS_MIN = 256
/** A request is slow if it takes this share of its call's timeout. By default that is less than a client waits to resend. */
const SLOW_SHARE = 1 / 8
/** A request is stuck, and not merely in line, once the store has answered one that was sent this much later. */
const OVERTAKEN_MS = 250
/** Each response makes the slowest earlier one count this much less. It halves after about 350 responses. */
const LATENCY_DECAY = 0.998

export interface SentRequest {
  readonly sentAtMs: number
  readonly isWrite: boolean
  /** The timeout of the whole call. */
  readonly timeoutMs: number
  isCounted: boolean
}

/** Counts requests in flight, and adapts their limit so that the store answers them well within their timeouts. */
export class RequestWindow {
  /** In the order of sending. Reads overtake writes on a healthy store too, so they are not compared. */
  readonly #reads = new Queue<SentRequest>()
  readonly #writes = new Queue<SentRequest>()
  #count = 0
  #limit = REQUESTS_MAX
  #latencyMs = 0

  get count(): number {
    return this.#count
  }

  /** How many more requests may be sent now. */
  get room(): number {
    return Math.floor(this.#limit) - this.#count
  }

  /** How long the slowest of the recent successful requests took. */
  get latencyMs(): number {
    return this.#latencyMs
  }

  sent(sentAtMs: number, isWrite: boolean, timeoutMs: number): SentRequest {
    const request = { sentAtMs, isWrite, timeoutMs, isCounted: true }
    this.#sentLike(request).push(request)
    this.#count++
    return request
  }

  /** `isFull` says whether calls are waiting. Otherwise it is not their number that makes requests slow. */
  ended(request: SentRequest, nowMs: number, hasSucceeded: boolean, isFull: boolean): void {
    if (!request.isCounted) return
    this.#forget(request)
    const tookMs = nowMs - request.sentAtMs
    if (hasSucceeded) this.#latencyMs = Math.max(tookMs, this.#latencyMs * LATENCY_DECAY)
    // A whole window of fast responses doubles the limit, and one of slow responses halves it.
    if (tookMs < request.timeoutMs * SLOW_SHARE) this.#limit = Math.min(REQUESTS_MAX, this.#limit + 1)
    else if (isFull) this.#limit = Math.max(REQUESTS_MIN, this.#limit - 0.5)
    // Requests to a partition that is down must not take the room of those to the others.
    const stuckBeforeMs = hasSucceeded ? request.sentAtMs - OVERTAKEN_MS : Number.NEGATIVE_INFINITY
    const sent = this.#sentLike(request)
    while (sent.first !== undefined && (!sent.first.isCounted || sent.first.sentAtMs < stuckBeforeMs))
      this.#forget(sent.shift()!)
  }

  #sentLike({ isWrite }: SentRequest): Queue<SentRequest> {
    return isWrite ? this.#writes : this.#reads
  }

  #forget(request: SentRequest): void {
    if (request.isCounted) this.#count--
    request.isCounted = false
  }
}
