import { setImmediate } from 'node:timers/promises'
import type { Period } from './program.ts'

/** One of the ways in which a mode may delay a program. */
export interface Timing {
  /** Returns the delay to add to one timer, handler or commit. */
  readonly jitterMs: () => number
  /** When the function sees no event. The events then wait, in order. */
  readonly pauses: readonly (Period & { readonly includesChildren: boolean })[]
  /** Returns when to begin an attempt again that ran in this period, if it was interrupted or has failed. */
  readonly repeatAtMs: (attempt: Period) => number | undefined
}

export const EXACT_TIMING: Timing = { jitterMs: () => 0, pauses: [], repeatAtMs: () => undefined }

export interface Wait {
  readonly isInChild: boolean
  /** When its event happens or has happened. It is infinite if there is none. */
  readonly atMs: () => number
  readonly deliver: () => void
}

/** The event loop of the reference: it delivers the earliest event, and lets the function run until it can only wait. */
export class ReferenceClock {
  nowMs = 0
  readonly #waits = new Set<Wait>()
  readonly #timing: Timing

  constructor(timing: Timing) {
    this.#timing = timing
  }

  add(wait: Wait): void {
    this.#waits.add(wait)
  }

  async runUntilIdle(): Promise<void> {
    for (;;) {
      await setImmediate()
      const [next] = [...this.#waits]
        .map((wait) => ({ wait, atMs: wait.atMs() }))
        .filter(({ atMs }) => atMs !== Number.POSITIVE_INFINITY)
        .map((event) => ({ ...event, seenAtMs: this.#seenAtMs(event.wait, event.atMs) }))
        .sort((left, right) => left.seenAtMs - right.seenAtMs || left.atMs - right.atMs)
      if (next === undefined) return
      this.#waits.delete(next.wait)
      this.nowMs = next.seenAtMs
      next.wait.deliver()
    }
  }

  #seenAtMs({ isInChild }: Wait, atMs: number): number {
    let timeMs = Math.max(this.nowMs, atMs)
    for (const { fromMs, toMs, includesChildren } of this.#timing.pauses)
      if (fromMs <= timeMs && timeMs < toMs && (includesChildren || !isInChild)) timeMs = toMs
    return timeMs
  }
}
