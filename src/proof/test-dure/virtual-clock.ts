import { setImmediate } from 'node:timers'
import type { Timer } from '../../runtime/runtime.ts'

/**
 * How long the store must be unchanged before the clock starts skipping polls. By then every poller has seen the
 * store's latest state.
 */
const QUIET_MS = 15_000

interface Scheduled {
  atMs: number
  readonly fire: () => void
  /**
   * If this timer is a poll that was postponed because the store is idle, the poll's original delay. Otherwise
   * undefined.
   */
  postponedMs?: number | undefined
}

/**
 * A clock that moves only when it is told to. Timers that are due fire automatically, one per iteration of the event
 * loop, so calls that need no time to pass complete as they would on a real clock.
 */
export class VirtualClock {
  nowMs: number
  /** Sorted by time, and within a time by creation. */
  readonly #timers: Scheduled[] = []
  #changedAtMs: number
  #hasPostponed = false
  #isPumping = false
  #pendingCallbacks = 0

  constructor(startMs: number) {
    this.nowMs = startMs
    this.#changedAtMs = startMs
  }

  /** The time of the next timer. */
  get nextAtMs(): number {
    return this.#timers[0]?.atMs ?? Number.POSITIVE_INFINITY
  }

  /** Whether something is going to run without the clock moving. */
  get isBusy(): boolean {
    return this.#pendingCallbacks > 0 || this.nextAtMs <= this.nowMs
  }

  timer(delayMs: number, fire: () => void): Timer {
    return this.#add({ atMs: this.nowMs + Math.max(0, delayMs), fire })
  }

  /**
   * Schedules a poll after `delayMs`. `dueInMs` is the time until the poll could find new work even if nothing is
   * written. If the store has been unchanged for `QUIET_MS`, the poll is postponed until then, so that the clock can
   * skip idle time. See `BlockRuntime.pollTimer`.
   */
  pollTimer(delayMs: number, fire: () => void, dueInMs: number): Timer {
    if (dueInMs <= delayMs || this.nowMs - this.#changedAtMs < QUIET_MS) return this.timer(delayMs, fire)
    this.#hasPostponed = true
    return this.#add({ atMs: this.nowMs + dueInMs, fire, postponedMs: delayMs })
  }

  /**
   * Runs a function soon, without moving the clock. It uses `setImmediate`, because Jest's fake timers replace
   * `process.nextTick`.
   */
  soon(run: () => void): void {
    this.#pendingCallbacks++
    setImmediate(() => {
      this.#pendingCallbacks--
      run()
    })
  }

  /**
   * Records that the store has changed, and moves the polls that were postponed while it was idle back to their normal
   * interval.
   */
  storeChanged(): void {
    this.#changedAtMs = this.nowMs
    if (!this.#hasPostponed) return
    this.#hasPostponed = false
    for (const timer of this.#timers) {
      if (timer.postponedMs !== undefined) timer.atMs = Math.min(timer.atMs, this.nowMs + timer.postponedMs)
      timer.postponedMs = undefined
    }
    // Sort the timers by time. The sort is stable, so timers with equal times keep their order. That includes two
    // infinite times, whose difference is NaN, which `sort` treats as equal.
    this.#timers.sort((left, right) => left.atMs - right.atMs)
  }

  /**
   * Moves the clock forward to `atMs`, and starts firing the timers that are due. `atMs` must not be later than the
   * next timer.
   */
  moveTo(atMs: number): void {
    this.nowMs = Math.max(this.nowMs, atMs)
    this.#pump()
  }

  /** Cancels all timers. */
  clear(): void {
    this.#timers.length = 0
  }

  #add(timer: Scheduled): Timer {
    const timers = this.#timers
    timers.splice(timers.findLastIndex(({ atMs }) => atMs <= timer.atMs) + 1, 0, timer)
    this.#pump()
    return {
      cancel: () => {
        const at = timers.indexOf(timer)
        if (at !== -1) timers.splice(at, 1)
      },
    }
  }

  #pump(): void {
    if (this.#isPumping || this.nextAtMs > this.nowMs) return
    this.#isPumping = true
    setImmediate(() => {
      this.#isPumping = false
      const timer = this.nextAtMs <= this.nowMs ? this.#timers.shift() : undefined
      this.#pump()
      timer?.fire()
    })
  }
}
