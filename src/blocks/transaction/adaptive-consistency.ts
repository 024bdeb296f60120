import type { ReadOptions } from '../../ports/key-value/key-value-store.ts'
import type { Clock } from '../../runtime/clock.ts'

const STRONG_AFTER_CONFLICT_MS = 1_000

/**
 * Chooses the consistency level for the reads of transactions. Reads are normally `eventual`, which saves a quorum
 * round trip and halves the latency. That is safe because the commit validates every read. After a commit fails
 * validation, because a node lags or another client wrote the same key, reads are `strong` for one second.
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
