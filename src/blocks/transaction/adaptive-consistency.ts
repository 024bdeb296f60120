import type { ReadOptions } from '../../ports/key-value/key-value-store.ts'
import type { Clock } from '../../runtime/clock.ts'

const STRONG_AFTER_CONFLICT_MS = 1_000

/**
 * Chooses the consistency level for the reads of transactions. The commit validates every read, so reads are normally
 * `eventual`: the contacted node responds without a quorum round, which halves the latency. If that node lags or other
 * clients write the same keys, commits fail, and reads are then `strong` for a second.
 */
export class AdaptiveConsistency {
  readonly #clock: Clock
  #strongUntilMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get consistency(): NonNullable<ReadOptions['consistency']> {
    return this.#clock.monotonicMs() < this.#strongUntilMs ? 'strong' : 'eventual'
  }

  /** Reports that a value had changed between its read and the commit. */
  onConflict(): void {
    this.#strongUntilMs = this.#clock.monotonicMs() + STRONG_AFTER_CONFLICT_MS
  }
}
