import { AsyncResource } from 'node:async_hooks'
import type { Timer } from '../../runtime/runtime.ts'
import { type BlockContext, LIVENESS_TIMEOUT_MS } from './block-context.ts'
import { type Monitor, monitorOf } from './monitor.ts'
import { type Lag, NOISE_SHARE, PileUpWatch } from './pile-up-watch.ts'

/** How long one iteration of the event loop may last, as a part of the liveness timeout. A keep-alive needs two of them. */
const ITERATION_SHARE = 1 / 4
/** After a block, no handler starts for this part of its duration, so that calls with several round trips can end. */
const REST_SHARE = 1 / 20
/** The microtasks between two starts. They let a handler reach what it computes after awaiting a settled promise. */
const MICROTASKS_BETWEEN = 16
/** Handlers that start more often cannot be computing, and are not separated, so that their calls share batches. */
const SEPARATED_PER_SECOND = 100
/** How far the first handler of a burst goes ahead, so that it resumes alone after I/O, and shows what the others will cost. */
const HEAD_START_MS = 5
const BURST_WAITING_MIN = 3
/** With each start, the window grows by this much. */
const WINDOW_GROWTH = 0.25
/** A probe's delay is about a third of the time for which the event loop was busy before it. */
const BUSY_PER_LAG = 3

/**
 * Decides when handlers start, so that their computations do not add up to a lost lease. See "Handlers that compute" in
 * `../DESIGN.md`.
 */
export class HandlerPace {
  /** Undefined in a simulation, where handlers take no time. */
  readonly watch: PileUpWatch | undefined
  readonly #runtime: BlockContext['runtime']
  readonly #iterationMs: number
  readonly #noiseMs: number
  readonly #waiting: (() => void)[] = []
  /** Whether a call of `#resume` is due. */
  #isPaused = false
  /** Whether the waiting handlers have had to let the event loop turn, so that their workers may have been closed. */
  #areLate = false
  /** Set if the pause ends early when a handler does. */
  #pauseTimer: Timer | undefined
  #second = { endMs: Number.NEGATIVE_INFINITY, startedCount: 0, hasHeadStart: false }
  #restsUntilMs = Number.NEGATIVE_INFINITY
  /** When the last wait ended. Earlier blocks cause no further one. */
  #waitedUntilMs = Number.NEGATIVE_INFINITY
  #wasWaitBlocked = false
  /** Set after a long block, until it turns out that the handlers were not its cause. */
  #spacing:
    | {
        /** How many handlers may start without spacing: as many as can compute within one iteration. */
        window: number
        startedAtMs: number
        /** How long the event loop has had nothing to do while handlers were held back. */
        idleMs: number
      }
    | undefined

  constructor({ runtime, livenessTimeoutMs = LIVENESS_TIMEOUT_MS }: BlockContext) {
    this.#runtime = runtime
    this.#iterationMs = livenessTimeoutMs * ITERATION_SHARE
    this.#noiseMs = livenessTimeoutMs * NOISE_SHARE
    this.watch = runtime.lagProbe && new PileUpWatch(runtime.lagProbe, livenessTimeoutMs, this.#onLag)
  }

  /**
   * Calls the handler in its turn, which is usually now. Handlers start in the order of these calls. One that throws
   * synchronously has not started.
   */
  run<Result>(handler: (isLate: boolean) => Promise<Result>): Promise<Result> {
    const { watch } = this
    if (watch === undefined) return handler(false)
    if (watch.runningCount + this.#waiting.length > 0) watch.measure()
    if (this.#waiting.length === 0 && this.#admits(watch)) return this.#start(watch, handler, false)
    const caller = new AsyncResource('dure-handler')
    return new Promise((resolve, reject) => {
      this.#waiting.push(() => {
        try {
          resolve(caller.runInAsyncScope(() => this.#start(watch, handler, this.#areLate)))
        } catch (error) {
          reject(error)
        }
      })
    })
  }

  /** Returns whether a handler may start now. If not, `#resume` is called later. */
  #admits(watch: PileUpWatch): boolean {
    if (this.#isPaused) return false
    const waitMs = this.#waitMs(watch)
    if (waitMs > 0) this.#wait(Math.ceil(waitMs))
    this.#isPaused = waitMs > 0 || this.#runtime.deferIfBusy?.(this.#resume) === true
    this.#areLate = this.#isPaused || (this.#areLate && this.#waiting.length > 0)
    return !this.#isPaused
  }

  #waitMs(watch: PileUpWatch): number {
    const nowMs = this.#runtime.clock.monotonicMs()
    // The overdue probe has yet to report.
    const blockedMs = Math.min(watch.blockedMs, nowMs - this.#waitedUntilMs)
    if (blockedMs > this.#noiseMs) return this.#restAfter(blockedMs)
    const spacing = this.#spacing
    const isSpaced = spacing !== undefined && watch.runningCount >= spacing.window
    const spacedUntilMs = isSpaced
      ? spacing.startedAtMs + this.#iterationMs / spacing.window
      : Number.NEGATIVE_INFINITY
    return Math.max(this.#restsUntilMs, spacedUntilMs) - nowMs
  }

  #restAfter(blockedMs: number): number {
    return Math.min(this.#noiseMs, blockedMs * REST_SHARE)
  }

  /**
   * A wait that other code has blocked is repeated once. If that one is blocked too, the code computes in chunks, and
   * further waits would starve the handlers.
   */
  #wait(waitMs: number): void {
    const dueMs = this.#runtime.clock.monotonicMs() + waitMs
    this.#pauseTimer = this.#runtime.timer(waitMs, () => {
      const nowMs = this.#runtime.clock.monotonicMs()
      const wasBlocked = this.#wasWaitBlocked
      this.#wasWaitBlocked = nowMs - dueMs > this.#noiseMs
      if (this.#wasWaitBlocked && !wasBlocked) return this.#wait(Math.ceil(this.#restAfter(nowMs - dueMs)))
      this.#waitedUntilMs = nowMs
      this.#restsUntilMs = Number.NEGATIVE_INFINITY
      if (this.#spacing !== undefined) this.#spacing.startedAtMs = Number.NEGATIVE_INFINITY
      // A head start would only measure that code, and begin the next wait.
      if (this.#wasWaitBlocked) this.#second = { endMs: nowMs + 1_000, startedCount: 0, hasHeadStart: true }
      this.#resume()
    })
  }

  readonly #resume = (): void => {
    this.#pauseTimer?.cancel()
    this.#pauseTimer = undefined
    this.#isPaused = false
    while (this.#waiting.length > 0 && this.#admits(this.watch!)) this.#waiting.shift()!()
  }

  #start<Result>(
    watch: PileUpWatch,
    handler: (isLate: boolean) => Promise<Result>,
    isLate: boolean,
  ): Promise<Result> {
    const nowMs = this.#runtime.clock.monotonicMs()
    const running = handler(isLate)
    watch.started()
    // The caller gets the error.
    running.then(this.#onEnded, this.#onEnded)
    if (this.#spacing !== undefined) {
      this.#spacing.startedAtMs = nowMs
      this.#spacing.window += WINDOW_GROWTH
    }
    if (nowMs >= this.#second.endMs)
      this.#second = { endMs: nowMs + 1_000, startedCount: 0, hasHeadStart: false }
    if (++this.#second.startedCount <= SEPARATED_PER_SECOND && !this.#isPaused) void this.#separate(watch)
    return running
  }

  async #separate(watch: PileUpWatch): Promise<void> {
    this.#isPaused = true
    for (let count = 0; count < MICROTASKS_BETWEEN; count++) await undefined
    const isBurst = watch.runningCount > 0 && this.#waiting.length >= BURST_WAITING_MIN
    // In virtual time, which has `pollTimer`, a test would see the head start.
    if (!isBurst || this.#second.hasHeadStart || this.#runtime.pollTimer !== undefined) return this.#resume()
    this.#second.hasHeadStart = true
    this.#areLate = true
    watch.measureClosely()
    this.#pauseTimer = this.#runtime.lagProbe!.timer(HEAD_START_MS, this.#resume)
  }

  readonly #onEnded = (): void => {
    this.watch!.ended()
    if (this.#pauseTimer !== undefined) this.#resume()
  }

  readonly #onLag = ({ intervalMs, blockedMs, peakCount }: Lag): boolean => {
    const spacing = this.#spacing
    const nowMs = this.#runtime.clock.monotonicMs()
    // The keep-alive, health checks and any recovery from a lost lease need the event loop first.
    if (blockedMs > this.#noiseMs) this.#restsUntilMs = nowMs + this.#restAfter(blockedMs)
    if (blockedMs > this.#iterationMs) {
      const window = Math.max(1, (peakCount * this.#iterationMs) / blockedMs)
      this.#spacing = { window, startedAtMs: nowMs, idleMs: 0 }
    } else if (spacing !== undefined && this.#waiting.length > 0) {
      spacing.idleMs = Math.max(0, spacing.idleMs + intervalMs - BUSY_PER_LAG * blockedMs)
      if (spacing.idleMs > this.#iterationMs) this.#spacing = undefined
      if (this.#spacing === undefined && this.#pauseTimer !== undefined) this.#resume()
    }
    return this.watch!.runningCount + this.#waiting.length > 1
  }
}

const paces = new WeakMap<Monitor, HandlerPace>()

/** All workers of a client share one. */
export function paceOf(context: BlockContext): HandlerPace {
  const monitor = monitorOf(context)
  if (!paces.has(monitor)) paces.set(monitor, new HandlerPace(context))
  return paces.get(monitor)!
}
