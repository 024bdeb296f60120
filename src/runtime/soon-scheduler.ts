/**
 * While a process is nearly idle (`isQuiet`), `soon` uses `nextTick`, which is cheaper than `setImmediate`. Every nth
 * call still uses `setImmediate`, because an unbroken chain of ticks would never let sockets and timers run.
 */
const TICKS_PER_IMMEDIATE = 16

/** The two ways in which an event loop defers a callback. */
export interface EventLoop {
  /** Runs the callback right after the current one, like `process.nextTick`. */
  tick(run: () => void): void
  /** Runs the callback after the input that has already arrived, like `setImmediate`. */
  immediate(run: () => void): void
}

/** Implements `Runtime.soon` for the Node runtime and for the simulator. */
export class SoonScheduler {
  readonly #loop: EventLoop
  #quietCalls = 0

  constructor(loop: EventLoop) {
    this.#loop = loop
  }

  soon(run: () => void, isQuiet: boolean): void {
    if (isQuiet && ++this.#quietCalls % TICKS_PER_IMMEDIATE !== 0) this.#loop.tick(run)
    else this.#loop.immediate(run)
  }
}
