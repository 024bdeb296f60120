import { withResolvers } from '../../../foundation/with-resolvers.ts'
import type { RunRecord } from '../storage/saga-rows.ts'

/**
 * A saga that a worker takes in the commit that starts it, until the worker first puts it away. This process wrote its rows and need not read them, and the
 * caller of `start` need not watch for its end. The store has everything, so nothing is lost with this object.
 */
export class EagerStart {
  readonly run: RunRecord
  /** As JSON. */
  readonly input: Uint8Array
  /** The data of the job. The worker may take an older saga with the same id meanwhile, whose job does not carry this very object. */
  readonly ticket = new Uint8Array()
  /** Whether a message may have come since the start. */
  mayHaveMessages = false
  readonly #released = withResolvers<Uint8Array | undefined>()
  #isEnding = false
  #end: Uint8Array | undefined

  constructor(run: RunRecord, input: Uint8Array) {
    this.run = run
    this.input = input
  }

  /**
   * Settles when the worker lets go of the saga: with its row `end`, if it has ended. Undefined once the end is being written, because from then on another
   * process may have cancelled the finished saga.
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
