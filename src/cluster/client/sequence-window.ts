import { assert } from '../../foundation/assert.ts'

/**
 * Allocates the sequence numbers of a session's writes. A number is released when its write completes, which can happen
 * in any order. All numbers below `lowWater` are released, so the cluster can discard the responses that it stores to
 * deduplicate those writes.
 */
export class SequenceWindow {
  #next = 1
  #lowWater = 1
  readonly #releasedAbove = new Set<number>()

  get lowWater(): number {
    return this.#lowWater
  }

  take(): number {
    return this.#next++
  }

  /** Releasing a number twice has no effect. */
  release(sequence: number): void {
    assert(sequence < this.#next, 'only a number that was taken is given back')
    if (sequence < this.#lowWater) return
    if (sequence !== this.#lowWater) {
      this.#releasedAbove.add(sequence)
      return
    }
    this.#lowWater++
    while (this.#releasedAbove.delete(this.#lowWater)) this.#lowWater++
  }
}
