import type { ReadOptions } from '../../ports/key-value/key-value-store.ts'
import type { Clock } from '../../runtime/clock.ts'

const DOUBT_MS = 1_000

/**
 * How transactions read. A commit compares all that was read, so nobody has to confirm it before: the node that is asked answers at once, which saves the
 * others a message and the caller half of the time. Where that node is behind, or others write the same keys, commits fail; then reads are strong for a while.
 */
export class ReadConfidence {
  readonly #clock: Clock
  #strongUntilMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get consistency(): NonNullable<ReadOptions['consistency']> {
    return this.#clock.monotonicMs() < this.#strongUntilMs ? 'strong' : 'eventual'
  }

  /** What was read had changed by the time of the commit. */
  wasWrong(): void {
    this.#strongUntilMs = this.#clock.monotonicMs() + DOUBT_MS
  }
}
