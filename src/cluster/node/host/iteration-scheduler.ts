import type { Runtime } from '../../../runtime/runtime.ts'

/**
 * Schedules a node's iterations: all pending input is handled first, and then the resulting work is done once. This
 * batches a burst of requests into one proposal, one log write and one message per peer.
 */
export class IterationScheduler {
  readonly #runtime: Runtime
  #deferred: (() => void)[] = []
  #runIteration: (() => void) | undefined
  #isQuiet = (): boolean => false
  #isDue = false
  /**
   * True while the deferred work at the end of an iteration runs. Deferred work requests another iteration when it is
   * one step of a long task, so sockets and timers must get to run before that next iteration.
   */
  #isEnding = false
  readonly #run = (): void => this.#take()

  constructor(runtime: Runtime) {
    this.#runtime = runtime
  }

  /** Sets the work of each iteration, and a check for whether the load is so low that there is nothing to batch. */
  onIteration(runIteration: () => void, isQuiet: () => boolean): void {
    this.#runIteration = runIteration
    this.#isQuiet = isQuiet
  }

  /** Requests an iteration. Several calls are coalesced into one. */
  wake(): void {
    if (this.#isDue) return
    this.#isDue = true
    this.#runtime.soon(this.#run, !this.#isEnding && this.#isQuiet())
  }

  /** Runs a function at the end of the current iteration, or of the next one. */
  readonly defer = (run: () => void): void => {
    this.#deferred.push(run)
    this.wake()
  }

  #take(): void {
    this.#runIteration?.()
    // Run deferred work in this same iteration, so that its writes need not wait for another.
    const deferred = this.#deferred
    this.#isDue = false
    if (deferred.length === 0) return
    this.#deferred = []
    this.#isEnding = true
    for (const run of deferred) run()
    this.#isEnding = false
  }
}
