import { AsyncResource } from 'node:async_hooks'

/** Short enough for the application's requests, and long enough that an iteration of the event loop costs nothing beside it. */
export const SLICE_MS = 20

interface EventLoop {
  nowMs(): number
  /** Runs the callback once in an iteration of the event loop, like `setImmediate`. */
  immediate(run: () => void): void
}

/**
 * Implements `EventLoopShare`. The first call in an iteration of the event loop starts a slice, which all callers share.
 * It counts elapsed time, so it includes what they compute after an `await`.
 */
export class TimeSlices {
  readonly #loop: EventLoop
  readonly #waiting: (() => void)[] = []
  /** Undefined between slices. */
  #endMs: number | undefined

  constructor(loop: EventLoop) {
    this.#loop = loop
  }

  readonly deferIfBusy = (resume: () => void): boolean => {
    if (this.#endMs === undefined) this.#startSlice()
    if (this.#hasTime) return false
    this.#waiting.push(AsyncResource.bind(resume))
    return true
  }

  get #hasTime(): boolean {
    return this.#loop.nowMs() < this.#endMs!
  }

  #startSlice(): void {
    this.#endMs = this.#loop.nowMs() + SLICE_MS
    this.#loop.immediate(() => this.#endSlice())
  }

  /** A caller that uses a whole slice queues again behind the others, so it cannot starve them. */
  #endSlice(): void {
    this.#endMs = undefined
    if (this.#waiting.length === 0) return
    this.#startSlice()
    do this.#waiting.shift()!()
    while (this.#waiting.length > 0 && this.#hasTime)
  }
}

// The functions are captured, so that an application's fake timers neither use up a slice nor withhold the next one.
const { setImmediate: captured } = globalThis

/** The captured function is itself a fake if timers were faked during the import, so the current one gets a chance too. */
function immediate(run: () => void): void {
  let hasRun = false
  for (const schedule of new Set([captured, globalThis.setImmediate])) {
    schedule(() => {
      if (hasRun) return
      hasRun = true
      run()
    })
  }
}

/** A process has one event loop, so all its runtimes share the slices. */
export const { deferIfBusy } = new TimeSlices({
  nowMs: performance.now.bind(performance),
  immediate,
})
