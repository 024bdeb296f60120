import { AsyncResource } from 'node:async_hooks'
import { detached } from '../../foundation/detached.ts'
import type { LagProbe } from '../../runtime/event-loop-share.ts'
import type { Timer } from '../../runtime/runtime.ts'
import { type BlockContext, LIVENESS_TIMEOUT_MS } from './block-context.ts'
import { type Monitor, monitorOf } from './monitor.ts'

/** How long one iteration of the event loop may last, as a part of the liveness timeout. A keep-alive needs two of them. */
const ITERATION_SHARE = 1 / 4
/** A shorter delay, as a part of the liveness timeout, says nothing about the handlers. A round trip to the store fits into it. */
const NOISE_SHARE = 1 / 40
const PROBES_PER_TIMEOUT = 100
/** The microtasks between two starts. They let a handler reach what it computes after awaiting a settled promise. */
const MICROTASKS_BETWEEN = 16
/** Handlers that start more often cannot be computing, and are not separated, so that their calls share batches. */
const SEPARATED_PER_SECOND = 100
/** How far the first handler of a burst goes ahead, so that it resumes alone after I/O, and shows what the others will cost. */
const HEAD_START_MS = 3
const BURST_HANDLERS_MIN = 8
/** With each start, the window grows by this much. */
const WINDOW_GROWTH = 0.25

/** Receives for how much longer the running handlers will probably block the event loop, and 0 when that is over. */
export type PileUpListener = (foreseenMs: number) => void

/** A timer whose delay shows how long the event loop is blocked. */
interface Probe {
  readonly dueMs: number
  /** The handlers that have ended since it was set. */
  endedCount: number
  /** The most handlers that have run at once since then. */
  peakCount: number
  isAnnounced: boolean
}

/**
 * Decides when handlers start, so that their computations do not add up to a lost lease. See "Handlers that compute" in
 * `../DESIGN.md`. It delays no handler of a process that has time to spare.
 */
export class HandlerPace {
  readonly pileUpListeners = new Set<PileUpListener>()
  readonly #runtime: BlockContext['runtime']
  readonly #timeoutMs: number
  readonly #waiting: (() => void)[] = []
  /** Whether a call of `#resume` is due. */
  #isPaused = false
  /** Set if the pause ends early when a handler does. */
  #pauseTimer: Timer | undefined
  #runningCount = 0
  /** How many handlers may start without spacing: as many as can compute within one iteration. */
  #window = Number.POSITIVE_INFINITY
  #startedAtMs = Number.NEGATIVE_INFINITY
  #restsUntilMs = Number.NEGATIVE_INFINITY
  #second = { endMs: Number.NEGATIVE_INFINITY, startedCount: 0 }
  /** Set while several handlers run or wait. */
  #probe: Probe | undefined
  #hasPileUp = false

  constructor({ runtime, livenessTimeoutMs = LIVENESS_TIMEOUT_MS }: BlockContext) {
    this.#runtime = runtime
    this.#timeoutMs = livenessTimeoutMs
  }

  /** Calls the handler in its turn, which is usually now. Handlers start in the order of these calls. */
  run<Result>(handler: () => Promise<Result>): Promise<Result> {
    if (this.#runtime.lagProbe === undefined) return handler()
    if (this.#runningCount + this.#waiting.length > 0) this.#probe ??= this.#startProbe()
    if (this.#waiting.length === 0 && this.#admits()) return this.#start(handler)
    const caller = new AsyncResource('dure-handler')
    return new Promise((resolve, reject) => {
      this.#waiting.push(() => {
        try {
          resolve(caller.runInAsyncScope(() => this.#start(handler)))
        } catch (error) {
          reject(error)
        }
      })
    })
  }

  get #lagProbe(): LagProbe {
    return this.#runtime.lagProbe!
  }

  get #iterationMs(): number {
    return this.#timeoutMs * ITERATION_SHARE
  }

  get #noiseMs(): number {
    return this.#timeoutMs * NOISE_SHARE
  }

  get #blockedMs(): number {
    return this.#probe === undefined ? 0 : this.#lagProbe.clock.monotonicMs() - this.#probe.dueMs
  }

  /** Returns whether a handler may start now. If not, `#resume` is called later. */
  #admits(): boolean {
    if (this.#isPaused) return false
    const waitMs = this.#waitMs()
    if (waitMs > 0) this.#pauseTimer = this.#runtime.timer(Math.ceil(waitMs), this.#resume)
    this.#isPaused = waitMs > 0 || this.#runtime.deferIfBusy?.(this.#resume) === true
    return !this.#isPaused
  }

  #waitMs(): number {
    // The overdue probe has yet to draw its conclusions.
    if (this.#blockedMs > this.#iterationMs) return this.#noiseMs
    if (this.#restsUntilMs === Number.NEGATIVE_INFINITY) return 0
    const spacingMs = this.#runningCount < this.#window ? 0 : this.#iterationMs / this.#window
    return Math.max(this.#restsUntilMs, this.#startedAtMs + spacingMs) - this.#runtime.clock.monotonicMs()
  }

  readonly #resume = (): void => {
    this.#pauseTimer?.cancel()
    this.#pauseTimer = undefined
    this.#isPaused = false
    while (this.#waiting.length > 0 && this.#admits()) this.#waiting.shift()!()
  }

  #start<Result>(handler: () => Promise<Result>): Promise<Result> {
    const nowMs = this.#runtime.clock.monotonicMs()
    if (nowMs >= this.#second.endMs) this.#second = { endMs: nowMs + 1_000, startedCount: 0 }
    if (++this.#second.startedCount <= SEPARATED_PER_SECOND)
      void this.#separate(nowMs - this.#startedAtMs > 1_000)
    this.#startedAtMs = nowMs
    this.#window += WINDOW_GROWTH
    const running = handler()
    this.#runningCount++
    if (this.#probe !== undefined) this.#probe.peakCount = Math.max(this.#probe.peakCount, this.#runningCount)
    // The caller gets the error.
    running.then(this.#onEnded, this.#onEnded)
    return running
  }

  async #separate(isAfterIdle: boolean): Promise<void> {
    this.#isPaused = true
    for (let count = 0; count < MICROTASKS_BETWEEN; count++) await undefined
    const isBurst = isAfterIdle && this.#runningCount > 0 && this.#waiting.length >= BURST_HANDLERS_MIN
    // In virtual time, which has `pollTimer`, a test would see the head start.
    if (isBurst && this.#runtime.pollTimer === undefined)
      this.#pauseTimer = this.#lagProbe.timer(HEAD_START_MS, this.#resume)
    else this.#resume()
  }

  readonly #onEnded = (): void => {
    this.#runningCount--
    if (this.#probe !== undefined) {
      this.#probe.endedCount++
      // This precedes the write of the handler's outcome, behind which nothing is sent until the event loop turns.
      this.#announcePileUp()
    }
    if (this.#pauseTimer !== undefined) this.#resume()
  }

  #startProbe(): Probe {
    const intervalMs = this.#timeoutMs / PROBES_PER_TIMEOUT
    detached(() => this.#lagProbe.timer(intervalMs, this.#onProbe))
    const dueMs = this.#lagProbe.clock.monotonicMs() + intervalMs
    return { dueMs, endedCount: 0, peakCount: this.#runningCount, isAnnounced: false }
  }

  readonly #onProbe = (): void => {
    const blockedMs = this.#blockedMs
    if (blockedMs > this.#iterationMs) {
      // The keep-alive, and any recovery from a lost lease, need the event loop first.
      this.#restsUntilMs = this.#runtime.clock.monotonicMs() + this.#noiseMs
      const fitting = (this.#probe!.peakCount * this.#iterationMs) / blockedMs
      // Spacing does not help if one handler alone takes too long.
      if (fitting > 1) this.#window = fitting
    }
    this.#announcePileUp()
    if (this.#hasPileUp && blockedMs < this.#noiseMs) this.#announce(0)
    const isNeeded = this.#hasPileUp || this.#runningCount + this.#waiting.length > 1
    this.#probe = isNeeded ? this.#startProbe() : undefined
  }

  /** Assumes that each running handler will compute as long as those that have just blocked the event loop. */
  #announcePileUp(): void {
    const probe = this.#probe!
    const blockedMs = this.#blockedMs
    if (blockedMs < this.#noiseMs || probe.isAnnounced) return
    const foreseenMs = (this.#runningCount * blockedMs) / Math.max(1, probe.endedCount)
    probe.isAnnounced = foreseenMs > this.#timeoutMs / 2 && blockedMs < this.#timeoutMs
    if (probe.isAnnounced) this.#announce(foreseenMs)
  }

  #announce(foreseenMs: number): void {
    this.#hasPileUp = foreseenMs > 0
    for (const listener of this.pileUpListeners) listener(foreseenMs)
  }
}

const paces = new WeakMap<Monitor, HandlerPace>()

/** All workers of a client share one. */
export function paceOf(context: BlockContext): HandlerPace {
  const monitor = monitorOf(context)
  if (!paces.has(monitor)) paces.set(monitor, new HandlerPace(context))
  return paces.get(monitor)!
}
