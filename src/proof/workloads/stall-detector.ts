/**
 * Tells what has stopped from what is slow: after an outage a few processes may have much to catch up with. Something is late when nothing was finished for so long.
 */
export class StallDetector {
  readonly #afterMs: number
  #left = Number.POSITIVE_INFINITY
  #sinceMs = 0

  constructor(afterMs: number) {
    this.#afterMs = afterMs
  }

  /** `left`: how many are not finished. */
  isReached(left: number, nowMs: number): boolean {
    if (left !== this.#left) this.#sinceMs = nowMs
    this.#left = left
    return nowMs - this.#sinceMs > this.#afterMs
  }
}
