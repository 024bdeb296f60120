const SAMPLE_MS = 1_000
/** The first sample may include the loop that made the calls, another pause, or the opening of a connection. */
const SAMPLES_MIN = 2

/** Measures how fast the store responds to the calls of a queue that is never empty. */
export class DrainRate {
  #sampleStartMs: number
  #endedCount = 0
  #sampleCount = 0
  #bestPerMs = 0

  constructor(nowMs: number) {
    this.#sampleStartMs = nowMs
  }

  ended(nowMs: number): void {
    const elapsedMs = nowMs - this.#sampleStartMs
    if (elapsedMs >= SAMPLE_MS) {
      this.#bestPerMs = Math.max(this.#bestPerMs, this.#endedCount / elapsedMs)
      this.#sampleCount++
      this.#sampleStartMs = nowMs
      this.#endedCount = 0
    }
    this.#endedCount++
  }

  /** How many calls would get a response in this time at the best rate so far. Infinite until that is known. */
  countWithin(durationMs: number): number {
    return this.#sampleCount < SAMPLES_MIN ? Number.POSITIVE_INFINITY : this.#bestPerMs * durationMs
  }
}
