/** When so many different ones have failed one after another, the reason is not in them: a service that they need is down, or the function is wrong. */
const IN_A_ROW = 5
/**
 * Of the last so many. Where a few are left that fail again and again, it is their fault: they would be tried for ever. Random pauses change the order from one round of
 * tries to the next, and only so many failures always include `IN_A_ROW` of the same round.
 */
const LAST = 2 * IN_A_ROW - 1
const REST_MS = 1_000
const REST_MS_MAX = 30_000

/**
 * The breaker of handlers of events and jobs: it tells something that fails from everything that fails. It counts different events, where the `Breaker` of calls
 * measures a rate: the retries of one poison event would open that one, and an outage of a quiet topic would not.
 */
export class FailureStreak {
  /** The newest last. */
  #failed: string[] = []
  /** In a row. */
  rests = 0

  succeeded(): void {
    this.#failed = []
    this.rests = 0
  }

  /** Answers how long to begin nothing; undefined while it may be the fault of a few. */
  failed(id: string): number | undefined {
    this.#failed = [...this.#failed, id].slice(-LAST)
    if (new Set(this.#failed).size < IN_A_ROW) return undefined
    return Math.min(REST_MS * 2 ** this.rests++, REST_MS_MAX)
  }
}
