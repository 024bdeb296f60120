const LIMIT_MIN = 2
const INITIAL_LIMIT = 20
/**
 * The minimum number of calls in a measurement window. The limit is adjusted once a window has this many calls and has
 * lasted for `WINDOW_MS`.
 */
const WINDOW_CALLS = 20
const WINDOW_MS = 100
/**
 * The number of initial measurement windows that only establish the baseline latency. Fast calls finish first, so the
 * first window alone would underestimate it.
 */
const WARM_UP_WINDOWS = 4
/** The dependency counts as overloaded when its latency exceeds the baseline (no-load) latency by this factor. */
const TOLERANCE = 1.5
const STANDARD_ERRORS = 2.5
/**
 * The smoothing factors of the baseline latency's moving average. `FALL_FACTOR` applies when the measured latency is
 * clearly below the baseline, and `RISE_FACTOR` otherwise.
 */
const FALL_FACTOR = 0.2
const RISE_FACTOR = 0.02
/**
 * If latency stays high for this long at the lowest concurrency limit, this process's load cannot be the cause. The
 * high latency then becomes the new baseline.
 */
const FLOOR_MS = 30_000
/** Shorter latencies are rounded up to this value, because their differences are noise. */
const LATENCY_MS_MIN = 1
const FAILURE_RATE_MAX = 0.1
const FAILURE_DECREASE_FACTOR = 0.7

interface AdaptiveOptions {
  readonly max?: number
  /** Called when lowering the limit has not helped, and the higher latency becomes the new baseline. */
  readonly onSlow?: ((message: string) => void) | undefined
}

/**
 * An adaptive concurrency limit, derived from the latency gradient: it shrinks while latency is above the baseline, and
 * grows otherwise. It reads no clock: the caller passes the time.
 */
export class AdaptiveLimit {
  readonly #max: number
  readonly #onSlow: AdaptiveOptions['onSlow']
  #limit: number
  /** The baseline: the estimated latency of a call when the dependency is not overloaded. */
  #baselineMs = 0
  #windows = 0
  #floorSinceMs: number | undefined
  #windowStartMs = Number.NEGATIVE_INFINITY
  #calls = 0
  #failures = 0
  /**
   * The sum of the logarithms of this window's latencies; `#squares` is the sum of the squared logarithms. Using
   * logarithms keeps a few outliers, such as cache misses, from looking like overload.
   */
  #logs = 0
  #squares = 0
  #peakInFlight = 0

  constructor({ max = 1_000, onSlow }: AdaptiveOptions = {}) {
    this.#onSlow = onSlow
    this.#max = max
    this.#limit = Math.min(INITIAL_LIMIT, max)
  }

  /** The current concurrency limit, an integer of at least 2. */
  get current(): number {
    return Math.floor(this.#limit)
  }

  /** Records a finished call. `inFlight` is the number of calls in flight, including this one. */
  record(
    nowMs: number,
    latencyMs: number,
    { inFlight, isFailure }: { inFlight: number; isFailure: boolean },
  ): void {
    if (this.#calls === 0) this.#windowStartMs = nowMs - latencyMs
    this.#calls++
    // Failures are often fast, so their latency is not sampled.
    if (isFailure) this.#failures++
    else {
      const log = Math.log(Math.max(latencyMs, LATENCY_MS_MIN))
      this.#logs += log
      this.#squares += log * log
    }
    if (inFlight > this.#peakInFlight) this.#peakInFlight = inFlight
    if (this.#calls >= WINDOW_CALLS && nowMs - this.#windowStartMs >= WINDOW_MS) this.#adapt(nowMs)
  }

  #adapt(nowMs: number): void {
    const { averageMs, noise } = this.#windowLatency()
    const isFailing = this.#failures > this.#calls * FAILURE_RATE_MAX
    const inFlight = this.#peakInFlight
    this.#calls = this.#failures = this.#logs = this.#squares = this.#peakInFlight = 0
    if (isFailing) return this.#set(this.#limit * FAILURE_DECREASE_FACTOR)
    if (this.#windows++ < WARM_UP_WINDOWS) {
      this.#baselineMs = Math.max(this.#baselineMs, averageMs)
      return
    }
    const baselineMs = this.#baselineMs
    // The baseline latency does not rise while the calls in flight are at the concurrency limit. Otherwise the latency
    // of a long overload would come to count as normal.
    const riseFactor = inFlight < this.current ? RISE_FACTOR : 0
    this.#baselineMs =
      baselineMs + (averageMs - baselineMs) * (averageMs * noise < baselineMs ? FALL_FACTOR : riseFactor)
    const gradient = (TOLERANCE * noise * baselineMs) / averageMs
    if (gradient >= 1) {
      if (inFlight < this.current || this.#limit >= INITIAL_LIMIT) this.#floorSinceMs = undefined
      // Raise the limit only while at least half of it is in use. Low latency under a lighter load does not show that a
      // higher limit is safe.
      if (inFlight >= this.#limit / 2) this.#set(this.#limit + Math.sqrt(this.#limit))
    } else if (this.current > LIMIT_MIN) {
      this.#set(this.#limit * Math.max(0.5, gradient))
    } else if (nowMs - (this.#floorSinceMs ??= nowMs) >= FLOOR_MS) {
      this.#floorSinceMs = undefined
      this.#baselineMs = averageMs
      this.#set(INITIAL_LIMIT)
      const times = `${Math.round(averageMs)} ms (baseline ${Math.round(baselineMs)} ms)`
      this.#onSlow?.(`calls take ${times}, even with a concurrency of ${LIMIT_MIN}`)
    }
  }

  /**
   * Returns the geometric mean latency of the current measurement window, and the mean's margin of error as a
   * multiplicative factor (`noise`).
   */
  #windowLatency(): { readonly averageMs: number; readonly noise: number } {
    const count = this.#calls - this.#failures
    const mean = this.#logs / count
    const variance = Math.max(0, this.#squares / count - mean * mean)
    return { averageMs: Math.exp(mean), noise: Math.exp(STANDARD_ERRORS * Math.sqrt(variance / count)) }
  }

  #set(limit: number): void {
    this.#limit = Math.min(this.#max, Math.max(LIMIT_MIN, limit))
  }
}
