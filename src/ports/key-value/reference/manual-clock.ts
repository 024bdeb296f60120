/** The clock of a reference model. To adapt a `Runtime`, use `{ nowMs: () => runtime.clock.monotonicMs(), … }`. */
export interface ModelClock {
  nowMs(): number
  /** Calls `fire` once, no earlier than `delayMs` from now. */
  timer(delayMs: number, fire: () => void): { cancel(): void }
}

interface ManualTimer {
  readonly atMs: number
  readonly fire: () => void
}

/**
 * A fake clock that moves only when `advance` is called.
 *
 * ```ts
 * const clock = new ManualClock()
 * const model = new ReferenceModel(clock)
 * await clock.advance(1_000)
 * ```
 */
export class ManualClock implements ModelClock {
  #nowMs = 0
  readonly #timers = new Set<ManualTimer>()

  nowMs(): number {
    return this.#nowMs
  }

  timer(delayMs: number, fire: () => void): { cancel(): void } {
    const timer = { atMs: this.#nowMs + Math.max(0, delayMs), fire }
    this.#timers.add(timer)
    return { cancel: () => this.#timers.delete(timer) }
  }

  /**
   * Advances the clock. Each due timer fires at its scheduled time, and its promise callbacks run before the next
   * timer.
   */
  async advance(ms: number): Promise<void> {
    const endMs = this.#nowMs + ms
    for (;;) {
      await flushMicrotasks()
      const [next] = [...this.#timers].sort((left, right) => left.atMs - right.atMs)
      if (next === undefined || next.atMs > endMs) break
      this.#nowMs = Math.max(this.#nowMs, next.atMs)
      this.#timers.delete(next)
      next.fire()
    }
    this.#nowMs = Math.max(this.#nowMs, endMs)
    await flushMicrotasks()
  }
}

/** Yields enough microtasks for the in-flight calls of a reference store to complete. */
async function flushMicrotasks(): Promise<void> {
  for (let turns = 0; turns < 100; turns++) await undefined
}
