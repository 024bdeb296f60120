import { clearInterval, setInterval } from 'node:timers'

const TICK_MS = 50

/** Returns the error that ends a wait which only the clock could end, or undefined to keep waiting. */
type Explain = () => Promise<unknown>

/**
 * Ends the waits of a test that awaits a result without moving the clock. A retry never comes then, so the test would hang
 * instead of showing its handler's error.
 */
export class StallWatch {
  readonly #stallMs: number
  readonly #isBusy: () => boolean
  readonly #waiters = new Set<() => void>()
  #idleMs = 0
  #ticker: NodeJS.Timeout | undefined

  /** A test has stalled after `stallMs` of real time without a call of `active`, in which `isBusy` never held. */
  constructor(stallMs: number, isBusy: () => boolean) {
    this.#stallMs = stallMs
    this.#isBusy = isBusy
  }

  /** Settles like `wait`, unless the test stalls and `explain` has an error. */
  watch<Value>(wait: Promise<Value>, explain: Explain): Promise<Value> {
    const { promise, resolve, reject } = Promise.withResolvers<Value>()
    const onStall = (): void => void explain().then((error) => error === undefined || reject(error), reject)
    this.#waiters.add(onStall)
    this.active()
    wait.then(resolve, reject)
    return promise.finally(() => {
      this.#waiters.delete(onStall)
      if (this.#waiters.size === 0) this.stop()
    })
  }

  /** Called when the clock is driven, or the store changes. */
  active(): void {
    this.#idleMs = 0
    if (this.#waiters.size > 0) this.#ticker ??= setInterval(() => this.#tick(), TICK_MS)
  }

  stop(): void {
    clearInterval(this.#ticker)
    this.#ticker = undefined
  }

  /** Counting ticks instead of elapsed time tolerates a blocked event loop. */
  #tick(): void {
    this.#idleMs = this.#isBusy() ? 0 : this.#idleMs + TICK_MS
    if (this.#idleMs < this.#stallMs) return
    this.stop()
    for (const onStall of this.#waiters) onStall()
  }
}
