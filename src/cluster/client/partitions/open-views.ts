import type { Runtime } from '../../../runtime/runtime.ts'

/** A node lets go of a view that nobody has asked for in 30 seconds. */
const RENEW_EVERY_MS = 10_000

/** The views of one list over several partitions. While its reader takes the rows of one partition, the views of the others stay, too. */
export class OpenViews {
  readonly #clock: Runtime['clock']
  readonly #renewals = new Set<() => void>()
  #renewedMs: number

  constructor(clock: Runtime['clock']) {
    this.#clock = clock
    this.#renewedMs = clock.monotonicMs()
  }

  /** Returns a function that takes the view out again. */
  add(renew: () => void): () => void {
    this.#renewals.add(renew)
    return () => void this.#renewals.delete(renew)
  }

  /** The reader takes a row. No timer does this, so a list that was abandoned loses its views. */
  renewWhenDue(): void {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#renewedMs < RENEW_EVERY_MS) return
    this.#renewedMs = nowMs
    for (const renew of this.#renewals) renew()
  }
}
