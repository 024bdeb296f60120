/**
 * Distinguishes stalled work from slow work: after an outage, a few processes may have a large backlog. Work counts as
 * stalled when the number of unfinished items has not changed for `afterMs`.
 */
export class StallDetector {
  readonly #afterMs: number
  #left = Number.POSITIVE_INFINITY
  #sinceMs = 0

  constructor(afterMs: number) {
    this.#afterMs = afterMs
  }

  /**
   * Records `left`, the number of unfinished items, and returns whether it has been unchanged long enough to count as a
   * stall.
   */
  isReached(left: number, nowMs: number): boolean {
    if (left !== this.#left) this.#sinceMs = nowMs
    this.#left = left
    return nowMs - this.#sinceMs > this.#afterMs
  }
}
