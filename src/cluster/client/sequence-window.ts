import { assert } from '../../foundation/assert.ts'

/**
 * The sequence numbers of one session, taken in order and released in any order. All numbers below `lowWater`
 * are released, so the cluster may discard their responses.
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
