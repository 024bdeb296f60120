import type { Runtime } from '../../../runtime/runtime.ts'

/**
 * A node's turns: everything that has arrived is handled, then, once, what it asked for is done. Gathers a burst of
 * requests into one proposal, one write of the log and one message for each peer.
 */
export class IterationScheduler {
  readonly #runtime: Runtime
  #deferred: (() => void)[] = []
  #runIteration: (() => void) | undefined
  #isQuiet = (): boolean => false
  #isDue = false
  /** A turn that asks for the next one has cut long work short, so that sockets and timers come first. */
  #isEnding = false
  readonly #run = (): void => this.#take()

  constructor(runtime: Runtime) {
    this.#runtime = runtime
  }

  /** What happens in each turn, and whether so little goes on that a turn has nothing to gather. */
  onIteration(runIteration: () => void, isQuiet: () => boolean): void {
    this.#runIteration = runIteration
    this.#isQuiet = isQuiet
  }

  /** Asks for a turn; several calls ask for one. */
  wake(): void {
    if (this.#isDue) return
    this.#isDue = true
    this.#runtime.soon(this.#run, !this.#isEnding && this.#isQuiet())
  }

  /** Runs at the end of the turn under way, or of the next one. */
  readonly defer = (run: () => void): void => {
    this.#deferred.push(run)
    this.wake()
  }

  #take(): void {
    this.#runIteration?.()
    // In this very turn: what it asked to be written need not wait for another one.
    const deferred = this.#deferred
    this.#isDue = false
    if (deferred.length === 0) return
    this.#deferred = []
    this.#isEnding = true
    for (const run of deferred) run()
    this.#isEnding = false
  }
}
