/** A per-user rate limiter that allows a burst of one second's allowance, and then an even rate. */
export class UserRateLimiter {
  readonly #nowMs: () => number
  /** For each user, the earliest time at which the next request or byte is within the rate limit. */
  readonly #nextMs = new Map<string, number>()

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  /** How long the user must wait; 0 if it is within the limit. */
  waitMs(name: string): number {
    return Math.max(0, Math.ceil((this.#nextMs.get(name) ?? 0) - this.#nowMs()))
  }

  /** Records usage, even if it exceeds one second's allowance. */
  take(name: string, perSecond: number, amount = 1): void {
    if (perSecond === Number.POSITIVE_INFINITY) return void this.#nextMs.delete(name)
    const oneMs = 1_000 / perSecond
    const earliestMs = this.#nowMs() - 1_000 + oneMs
    this.#nextMs.set(name, Math.max(this.#nextMs.get(name) ?? earliestMs, earliestMs) + amount * oneMs)
  }
}
