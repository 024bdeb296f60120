import { detached } from '../../foundation/detached.ts'
import type { LagProbe } from '../../runtime/event-loop-share.ts'
import type { Timer } from '../../runtime/runtime.ts'

/** A shorter delay, as a part of the liveness timeout, says nothing about the handlers. A round trip to the store fits into it. */
export const NOISE_SHARE = 1 / 40
const PROBES_PER_TIMEOUT = 100
/** Node runs all overdue timers in one pass, so only a probe that is due between two handlers' timers runs between them. */
const CLOSE_INTERVAL_MS = 2
/** A delay of this many intervals counts even if it is short, because a close probe sees a single handler. */
const INTERVALS_MIN = 25

/** Receives for how much longer the running handlers will probably block the event loop, and 0 when that is over. */
export type PileUpListener = (foreseenMs: number) => void

/** What one probe has measured. */
export interface Lag {
  readonly intervalMs: number
  /** By how much the probe was late. */
  readonly blockedMs: number
  /** The most handlers that have run at once meanwhile. */
  readonly peakCount: number
}

interface Probe {
  readonly intervalMs: number
  readonly dueMs: number
  readonly timer: Timer
  endedCount: number
  peakCount: number
  isAnnounced: boolean
}

/** Counts the running handlers, and measures by a late timer how long they block the event loop together. */
export class PileUpWatch {
  readonly listeners = new Set<PileUpListener>()
  runningCount = 0
  readonly #time: LagProbe
  readonly #timeoutMs: number
  readonly #onLag: (lag: Lag) => boolean
  #probe: Probe | undefined
  #closeUntilMs = Number.NEGATIVE_INFINITY
  #hasPileUp = false

  /** `onLag` returns whether to measure on. */
  constructor(time: LagProbe, livenessTimeoutMs: number, onLag: (lag: Lag) => boolean) {
    this.#time = time
    this.#timeoutMs = livenessTimeoutMs
    this.#onLag = onLag
  }

  /** For how long the event loop has been blocked now. */
  get blockedMs(): number {
    return this.#probe === undefined ? 0 : this.#time.clock.monotonicMs() - this.#probe.dueMs
  }

  measure(): void {
    this.#probe ??= this.#newProbe()
  }

  /** Measures often for a moment, to see what a single handler costs before the next one resumes. */
  measureClosely(): void {
    if (this.blockedMs > this.#noiseMs) return
    this.#closeUntilMs = this.#time.clock.monotonicMs() + this.#noiseMs
    this.#probe?.timer.cancel()
    this.#probe = this.#newProbe()
  }

  started(): void {
    this.runningCount++
    if (this.#probe !== undefined) this.#probe.peakCount = Math.max(this.#probe.peakCount, this.runningCount)
  }

  /** Call it before the handler's outcome is written, behind which nothing is sent until the event loop turns. */
  ended(): void {
    this.runningCount--
    if (this.#probe === undefined) return
    this.#probe.endedCount++
    this.#foresee(this.#probe)
  }

  get #noiseMs(): number {
    return this.#timeoutMs * NOISE_SHARE
  }

  #newProbe(): Probe {
    const nowMs = this.#time.clock.monotonicMs()
    const intervalMs = nowMs < this.#closeUntilMs ? CLOSE_INTERVAL_MS : this.#timeoutMs / PROBES_PER_TIMEOUT
    const timer = detached(() => this.#time.timer(intervalMs, () => this.#onDue(probe)))
    const counts = { endedCount: 0, peakCount: this.runningCount }
    const probe: Probe = { intervalMs, dueMs: nowMs + intervalMs, timer, ...counts, isAnnounced: false }
    return probe
  }

  #onDue(probe: Probe): void {
    const { blockedMs } = this
    const isNeeded = this.#onLag({ intervalMs: probe.intervalMs, blockedMs, peakCount: probe.peakCount })
    this.#foresee(probe)
    if (this.#hasPileUp && !probe.isAnnounced && blockedMs < this.#noiseMs) this.#announce(0)
    this.#probe = isNeeded || this.#hasPileUp ? this.#newProbe() : undefined
  }

  /** Assumes that each running handler will compute as long as those that have just blocked the event loop. */
  #foresee(probe: Probe): void {
    const { blockedMs } = this
    if (blockedMs < Math.min(this.#noiseMs, INTERVALS_MIN * probe.intervalMs) || probe.isAnnounced) return
    const foreseenMs = (this.runningCount * blockedMs) / Math.max(1, probe.endedCount)
    probe.isAnnounced = foreseenMs > this.#timeoutMs / 2 && blockedMs < this.#timeoutMs
    if (probe.isAnnounced) this.#announce(foreseenMs)
  }

  #announce(foreseenMs: number): void {
    this.#hasPileUp = foreseenMs > 0
    for (const listener of this.listeners) listener(foreseenMs)
  }
}
