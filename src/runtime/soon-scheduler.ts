/**
 * `soon` uses `setImmediate` at least once per this many calls. An idle process otherwise uses the cheaper `nextTick`,
 * and an unbroken chain of those would starve sockets and timers.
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
