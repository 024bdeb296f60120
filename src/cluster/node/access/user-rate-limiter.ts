/** How much each user takes: a second's worth at once, and after that at an even pace. */
export class UserRateLimiter {
  readonly #nowMs: () => number
  /** When the next one of each user would be due, if all had come evenly. */
  readonly #nextMs = new Map<string, number>()

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  /** How long a user has to wait before it may take more; 0 when it need not. */
  waitMs(name: string): number {
    return Math.max(0, Math.ceil((this.#nextMs.get(name) ?? 0) - this.#nowMs()))
  }

  /** Counts what was taken, also where that is more than a second's worth. */
  take(name: string, perSecond: number, amount = 1): void {
    if (perSecond === Number.POSITIVE_INFINITY) return void this.#nextMs.delete(name)
    const oneMs = 1_000 / perSecond
    const earliestMs = this.#nowMs() - 1_000 + oneMs
    this.#nextMs.set(name, Math.max(this.#nextMs.get(name) ?? earliestMs, earliestMs) + amount * oneMs)
  }
}
