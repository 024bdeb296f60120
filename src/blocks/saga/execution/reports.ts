import type { BlockRuntime } from '../../core/block-context.ts'
import type { Journal } from '../storage/journal.ts'
import type { InFlight } from './in-flight.ts'
import { nextIteration } from './next-iteration.ts'

interface Dependencies {
  readonly runtime: BlockRuntime
  readonly journal: Journal
  readonly inFlight: InFlight
  readonly isReplaying: () => boolean
}

/** Stores the values of `steps.report`. A replay repeats the old ones, so only the latest is stored, after the replay. */
export class Reports {
  readonly #dependencies: Dependencies
  /** Whether the function has reported anything. */
  hasAny = false
  #unstored: Uint8Array | undefined
  #isScheduled = false
  #stored: Promise<void> = Promise.resolve()

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies
  }

  add(value: Uint8Array): void {
    this.hasAny = true
    this.#unstored = value
    this.storeSoon()
  }

  /** Stores the latest value once the function has run as far as it can. It is called again after each event. */
  storeSoon(): void {
    const { runtime, inFlight, isReplaying } = this.#dependencies
    if (this.#unstored === undefined || this.#isScheduled || inFlight.hasFinished) return
    this.#isScheduled = true
    void inFlight.track(async () => {
      await Promise.all([this.#stored, nextIteration(runtime)])
      this.#isScheduled = false
      if (!isReplaying()) await this.store()
    })
  }

  store(): Promise<void> {
    const value = this.#unstored
    this.#unstored = undefined
    if (value !== undefined)
      this.#stored = this.#stored.then(() => this.#dependencies.journal.writeReport(value))
    return this.#stored
  }
}
