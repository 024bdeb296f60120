/** The retries that each call earns. A service that is down gets 1.2 times its normal load instead of three times. */
const PER_CALL = 0.2
/** The minimum retry rate, so that calls to a rarely used service can be retried too. */
const PER_SECOND = 10
const SAVED_MAX = 100

/** A token bucket that limits retries to a fraction of all calls to one dependency, to prevent retry storms. */
export class RetryBudget {
  #left = PER_SECOND
  #atMs = 0

  countCall(): void {
    this.#left = Math.min(this.#left + PER_CALL, SAVED_MAX)
  }

  /** Takes the token for one retry, and returns whether there was one. */
  take(nowMs: number): boolean {
    const earned = ((nowMs - this.#atMs) / 1_000) * PER_SECOND
    this.#atMs = nowMs
    // Tokens that are earned over time accumulate for at most one second.
    if (this.#left < PER_SECOND) this.#left = Math.min(this.#left + earned, PER_SECOND)
    if (this.#left < 1) return false
    this.#left--
    return true
  }
}
