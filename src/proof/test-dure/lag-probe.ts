import type { Timer } from '../../runtime/runtime.ts'

/** Longer than the period over which the watch of the event loop looks back. */
const AFTER_COMPUTATION_MS = 30_000

interface ProbeTimer {
  readonly dueMs: number
  readonly fire: () => void
  started?: Timer
}

interface ProcessTime {
  nowMs(): number
  timer(delayMs: number, fire: () => void): Timer
}

/** Implements `BlockRuntime.lagProbe`: the time of a process, which stands still unless it has computed recently. */
export class LagProbe {
  readonly clock = { monotonicMs: (): number => (this.#stoppedAtMs ?? this.#time.nowMs()) - this.#skippedMs }
  readonly #time: ProcessTime
  readonly #timers = new Set<ProbeTimer>()
  #stoppedAtMs: number | undefined = 0
  #skippedMs = 0
  #stopTimer: Timer | undefined

  constructor(time: ProcessTime) {
    this.#time = time
  }

  timer(delayMs: number, fire: () => void): Timer {
    const timer: ProbeTimer = { dueMs: this.clock.monotonicMs() + delayMs, fire }
    this.#timers.add(timer)
    if (this.#stoppedAtMs === undefined) this.#start(timer)
    return {
      cancel: () => {
        timer.started?.cancel()
        this.#timers.delete(timer)
      },
    }
  }

  /** Call it just before the process computes for this long. */
  expect(durationMs: number): void {
    if (this.#stoppedAtMs !== undefined) {
      this.#skippedMs += this.#time.nowMs() - this.#stoppedAtMs
      this.#stoppedAtMs = undefined
      for (const timer of this.#timers) this.#start(timer)
    }
    this.#stopTimer?.cancel()
    this.#stopTimer = this.#time.timer(durationMs + AFTER_COMPUTATION_MS, () => {
      this.#stoppedAtMs = this.#time.nowMs()
      for (const { started } of this.#timers) started?.cancel()
    })
  }

  #start(timer: ProbeTimer): void {
    timer.started = this.#time.timer(timer.dueMs - this.clock.monotonicMs(), () => {
      this.#timers.delete(timer)
      timer.fire()
    })
  }
}
