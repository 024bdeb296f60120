const LIMIT_MIN = 2
const LIMIT_FIRST = 20
/** A window ends once it has this many calls and has lasted for `WINDOW_MS`. */
const WINDOW_CALLS = 20
const WINDOW_MS = 100
/** Fast calls finish first, so the first window alone would underestimate the baseline latency. */
const LEARNING_WINDOWS = 4
/** The ratio of latency to baseline that does not yet count as overload. */
const TOLERANCE = 1.5
const STANDARD_ERRORS = 2.5
/** The smoothing factors with which one window moves the baseline down or up. */
const FALLS_BY = 0.2
const RISES_BY = 0.02
/** If latency stays high for this long at the lowest limit, the load of this process is not the cause. */
const FLOOR_MS = 30_000
/** Shorter latencies are rounded up to this value, because their differences are noise. */
const NOTICEABLE_MS = 1
const FAILED_SHARE = 0.1
const LESS_AFTER_FAILURES = 0.7

interface AdaptiveOptions {
  readonly most?: number
  /** Called when lowering the limit has not helped, and the higher latency becomes the new baseline. */
  readonly onSlow?: ((finding: string) => void) | undefined
}

/**
 * An adaptive concurrency limit, derived from the latency gradient: it shrinks while latency is above the baseline, and
 * grows otherwise. It reads no clock: the caller passes the time.
 */
export class AdaptiveLimit {
  readonly #most: number
  readonly #onSlow: AdaptiveOptions['onSlow']
  #limit: number
  /** The latency without queueing. */
  #usualMs = 0
  #windows = 0
  #floorSinceMs: number | undefined
  #beganMs = Number.NEGATIVE_INFINITY
  #calls = 0
  #failures = 0
  /** Sums of log latencies and of their squares. A few outliers, such as cache misses, must not look like queueing. */
  #logs = 0
  #squares = 0
  #runningMost = 0

  constructor({ most = 1_000, onSlow }: AdaptiveOptions = {}) {
    this.#onSlow = onSlow
    this.#most = most
    this.#limit = Math.min(LIMIT_FIRST, most)
  }

  /** An integer of at least 2. */
  get current(): number {
    return Math.floor(this.#limit)
  }

  /** Records a finished call. `inFlight` is the number of calls in flight, including this one. */
  ended(
    nowMs: number,
    tookMs: number,
    { running, isFailure }: { running: number; isFailure: boolean },
  ): void {
    if (this.#calls === 0) this.#beganMs = nowMs - tookMs
    this.#calls++
    // Failures are often fast, so their latency is not sampled.
    if (isFailure) this.#failures++
    else {
      const log = Math.log(Math.max(tookMs, NOTICEABLE_MS))
      this.#logs += log
      this.#squares += log * log
    }
    if (running > this.#runningMost) this.#runningMost = running
    if (this.#calls >= WINDOW_CALLS && nowMs - this.#beganMs >= WINDOW_MS) this.#adapt(nowMs)
  }

  #adapt(nowMs: number): void {
    const { averageMs, chance } = this.#times()
    const isFailing = this.#failures > this.#calls * FAILED_SHARE
    const running = this.#runningMost
    this.#calls = this.#failures = this.#logs = this.#squares = this.#runningMost = 0
    if (isFailing) return this.#set(this.#limit * LESS_AFTER_FAILURES)
    if (this.#windows++ < LEARNING_WINDOWS) {
      this.#usualMs = Math.max(this.#usualMs, averageMs)
      return
    }
    const usualMs = this.#usualMs
    // The baseline does not rise while the limit is reached, or a long overload would become the baseline.
    const risesBy = running < this.current ? RISES_BY : 0
    this.#usualMs = usualMs + (averageMs - usualMs) * (averageMs * chance < usualMs ? FALLS_BY : risesBy)
    const gradient = (TOLERANCE * chance * usualMs) / averageMs
    if (gradient >= 1) {
      if (running < this.current || this.#limit >= LIMIT_FIRST) this.#floorSinceMs = undefined
      // The limit grows only while at least half of it is used, because an unused limit is untested.
      if (running >= this.#limit / 2) this.#set(this.#limit + Math.sqrt(this.#limit))
    } else if (this.current > LIMIT_MIN) {
      this.#set(this.#limit * Math.max(0.5, gradient))
    } else if (nowMs - (this.#floorSinceMs ??= nowMs) >= FLOOR_MS) {
      this.#floorSinceMs = undefined
      this.#usualMs = averageMs
      this.#set(LIMIT_FIRST)
      const times = `${Math.round(averageMs)} ms, and usually ${Math.round(usualMs)} ms`
      this.#onSlow?.(`calls take ${times}, also with only ${LIMIT_MIN} at a time`)
    }
  }

  /** The geometric mean latency of this window, and the factor by which sampling noise may have moved it. */
  #times(): { readonly averageMs: number; readonly chance: number } {
    const count = this.#calls - this.#failures
    const mean = this.#logs / count
    const variance = Math.max(0, this.#squares / count - mean * mean)
    return { averageMs: Math.exp(mean), chance: Math.exp(STANDARD_ERRORS * Math.sqrt(variance / count)) }
  }

  #set(limit: number): void {
    this.#limit = Math.min(this.#most, Math.max(LIMIT_MIN, limit))
  }
}
