import { withResolvers } from '../../../foundation/with-resolvers.ts'
import type { RunRecord } from '../storage/saga-rows.ts'

/**
 * A saga that a local worker claims in the commit that starts it, until the worker first releases it. The worker need
 * not read the rows that this process has just written, and the caller of `start` need not watch the store for the
 * result. This is only a cache: the store has all of the state.
 */
export class EagerStart {
  readonly run: RunRecord
  /** The input, as JSON. */
  readonly input: Uint8Array
  /**
   * The payload of the job. Its identity distinguishes this saga from an older one with the same id that the worker may
   * claim meanwhile.
   */
  readonly ticket: Uint8Array = new Uint8Array()
  mayHaveMessages = false
  readonly #released = withResolvers<Uint8Array | undefined>()
  #isEnding = false
  #end: Uint8Array | undefined

  constructor(run: RunRecord, input: Uint8Array) {
    this.run = run
    this.input = input
  }

  /**
   * Resolves when the worker releases the saga, with its `end` row if it has ended. Undefined once the end is being
   * written, because from then on another process may have cancelled the completed saga.
   */
  get released(): Promise<Uint8Array | undefined> | undefined {
    return this.#isEnding ? undefined : this.#released.promise
  }

  ending(): void {
    this.#isEnding = true
  }

  ended(end: Uint8Array): void {
    this.#end = end
  }

  release(): void {
    this.#released.resolve(this.#end)
  }
}
