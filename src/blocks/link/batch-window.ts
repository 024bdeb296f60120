const BATCHES = { first: 2, max: 32 }
/** Bounds on how much longer a request may take than the quickest one. The excess counts as time spent in a queue. */
const QUEUE_MS = { growBelow: 250, shrinkAbove: 500 }

/**
 * The number of batches that may be in flight. A long round trip needs many. On a slow network they would only fill a
 * queue, in which new writes would wait too, so the number follows the latency, as the window of TCP Vegas does.
 */
export class BatchWindow {
  #size = BATCHES.first
  #baseLatencyMs = Number.POSITIVE_INFINITY

  get size(): number {
    return this.#size
  }

  /** Records a batch with the latencies of its requests to the other cluster. */
  succeeded(latenciesMs: readonly number[]): void {
    // A single batch waits for no other, so it measures the base again, in case the round trip has become longer.
    if (this.#size === 1) this.#baseLatencyMs = Number.POSITIVE_INFINITY
    this.#baseLatencyMs = Math.min(this.#baseLatencyMs, ...latenciesMs)
    const queueMs = Math.max(0, ...latenciesMs) - this.#baseLatencyMs
    if (queueMs < QUEUE_MS.growBelow) this.#size = Math.min(this.#size + 1, BATCHES.max)
    else if (queueMs > QUEUE_MS.shrinkAbove) this.#size = Math.max(this.#size - 1, 1)
  }

  failed(): void {
    this.#size = Math.ceil(this.#size / 2)
  }
}
