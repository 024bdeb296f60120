import type { Timer } from '../../runtime/runtime.ts'
import type { BlockRuntime } from './block-context.ts'

/** Rounds a time up to the next multiple of the interval. */
export const nextTick = (atMs: number, intervalMs: number): number =>
  (Math.floor(atMs / intervalMs) + 1) * intervalMs

/**
 * Runs all functions that are due at one time in the same iteration of the event loop, so that a store can answer their
 * requests together. Separate timers would each get an iteration of their own.
 */
export class SharedTimers {
  readonly #runtime: Pick<BlockRuntime, 'clock' | 'timer'>
  readonly #byTime = new Map<number, { readonly timer: Timer; readonly due: Set<() => void> }>()

  constructor(runtime: Pick<BlockRuntime, 'clock' | 'timer'>) {
    this.#runtime = runtime
  }

  /** `atMs` is a time of the monotonic clock. */
  at(atMs: number, fire: () => void): Timer {
    const { timer, due } = this.#byTime.get(atMs) ?? this.#start(atMs)
    due.add(fire)
    return {
      cancel: () => {
        if (!due.delete(fire) || due.size > 0) return
        timer.cancel()
        this.#byTime.delete(atMs)
      },
    }
  }

  #start(atMs: number): { readonly timer: Timer; readonly due: Set<() => void> } {
    const due = new Set<() => void>()
    const timer = this.#runtime.timer(
      Math.max(1, Math.ceil(atMs - this.#runtime.clock.monotonicMs())),
      () => {
        this.#byTime.delete(atMs)
        for (const fire of due) if (due.delete(fire)) fire()
      },
    )
    this.#byTime.set(atMs, { timer, due })
    return { timer, due }
  }
}
