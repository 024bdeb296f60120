import type { Runtime } from '../../../runtime/runtime.ts'

/** How often a scan renews its open snapshots. A node releases a snapshot that has been unused for 30 seconds. */
const RENEW_EVERY_MS = 10_000

/**
 * Keeps the snapshots of a multi-partition scan alive. Otherwise, while the caller reads one partition's rows, the idle
 * snapshots of the other partitions would expire.
 */
export class OpenViews {
  readonly #clock: Runtime['clock']
  readonly #renewals = new Set<() => void>()
  #renewedMs: number

  constructor(clock: Runtime['clock']) {
    this.#clock = clock
    this.#renewedMs = clock.monotonicMs()
  }

  /** Registers the function that renews one snapshot. Returns a function that unregisters it. */
  add(renew: () => void): () => void {
    this.#renewals.add(renew)
    return () => void this.#renewals.delete(renew)
  }

  /**
   * Renews all of the scan's snapshots if the renewal interval has passed. It is called for each row that the reader
   * consumes, and not by a timer, so that the snapshots of an abandoned scan expire.
   */
  renewWhenDue(): void {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#renewedMs < RENEW_EVERY_MS) return
    this.#renewedMs = nowMs
    for (const renew of this.#renewals) renew()
  }
}
