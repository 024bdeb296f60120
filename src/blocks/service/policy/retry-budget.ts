/**
 * The number of tokens that each call adds to the retry budget. A retry costs one token, so a service that is down gets
 * 1.2 times its normal load. Without a budget, three attempts per call would triple the load.
 */
const PER_CALL = 0.2
/** The retries per second that are always allowed, so that calls to a rarely used service can be retried too. */
const PER_SECOND = 10
const TOKENS_MAX = 100

/** A token bucket that limits retries to a fraction of all calls to one dependency, to prevent retry storms. */
export class RetryBudget {
  #tokens = PER_SECOND
  #refilledAtMs = 0

  countCall(): void {
    this.#tokens = Math.min(this.#tokens + PER_CALL, TOKENS_MAX)
  }

  /** Takes the token for one retry, and returns whether there was one. */
  take(nowMs: number): boolean {
    const earned = ((nowMs - this.#refilledAtMs) / 1_000) * PER_SECOND
    this.#refilledAtMs = nowMs
    // The time-based refill stops at one second's worth of tokens.
    if (this.#tokens < PER_SECOND) this.#tokens = Math.min(this.#tokens + earned, PER_SECOND)
    if (this.#tokens < 1) return false
    this.#tokens--
    return true
  }
}
