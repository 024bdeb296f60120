import type { Runtime } from '../../../runtime/runtime.ts'

/** The renewal interval. A node releases a snapshot that has been unused for 30 seconds. */
const RENEW_EVERY_MS = 10_000

/**
 * The snapshots of one scan over several partitions. Keeps all of them open while the reader consumes the
 * rows of one.
 */
export class OpenViews {
  readonly #clock: Runtime['clock']
  readonly #renewals = new Set<() => void>()
  #renewedMs: number

  constructor(clock: Runtime['clock']) {
    this.#clock = clock
    this.#renewedMs = clock.monotonicMs()
  }

  /** Returns a function that removes the snapshot from the set. */
  add(renew: () => void): () => void {
    this.#renewals.add(renew)
    return () => void this.#renewals.delete(renew)
  }

  /**
   * Called for each row that the reader takes. There is no timer, so the snapshots of an abandoned scan
   * expire.
   */
  renewWhenDue(): void {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#renewedMs < RENEW_EVERY_MS) return
    this.#renewedMs = nowMs
    for (const renew of this.#renewals) renew()
  }
}
