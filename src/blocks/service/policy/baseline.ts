/** The number of past values from which the baseline is computed: one hour, at one value per 10 seconds. */
const WINDOWS = 360
/** The number of values needed before any anomaly is reported: ten minutes, at one value per 10 seconds. */
const WINDOWS_MIN = 60
/**
 * An anomaly starts after this many consecutive abnormal values, and ends after this many normal ones. A single value
 * may be noise.
 */
const CONSECUTIVE_MIN = 3
const DEVIATIONS = 5
/** Scales the median absolute deviation to the standard deviation of a normal distribution. */
const MAD_SCALE = 1.4826

/**
 * Compares a metric with its values in the last hour, using the median and the median absolute deviation. Unlike a mean
 * and a standard deviation, these are not moved by a few outliers, so an incident does not become the baseline.
 */
export class Baseline {
  readonly #toleranceOf: (baseline: number) => number
  readonly #values: number[] = []
  readonly #sorted: number[] = []
  #isReported = false
  /**
   * Counts towards the next state change: consecutive abnormal values before an anomaly, or consecutive normal values
   * during one.
   */
  #streak = 0

  /** `toleranceOf(baseline)` returns a tolerance: a value within that distance of the baseline is never an anomaly. */
  constructor(toleranceOf: (baseline: number) => number) {
    this.#toleranceOf = toleranceOf
  }

  /**
   * Records a value. Returns the baseline if a new anomaly is detected. Otherwise returns undefined, even during an
   * ongoing anomaly.
   */
  add(value: number): number | undefined {
    const baseline = this.#sorted[this.#sorted.length >> 1] ?? 0
    const distance = Math.abs(value - baseline)
    const isAnomalous =
      this.#values.length >= WINDOWS_MIN &&
      distance > this.#toleranceOf(baseline) &&
      distance > DEVIATIONS * MAD_SCALE * medianOf(this.#values.map((each) => Math.abs(each - baseline)))
    this.#remember(value)
    this.#streak = isAnomalous === this.#isReported ? 0 : this.#streak + 1
    if (this.#streak < CONSECUTIVE_MIN) return undefined
    this.#streak = 0
    this.#isReported = isAnomalous
    return isAnomalous ? baseline : undefined
  }

  #remember(value: number): void {
    this.#values.push(value)
    this.#sorted.splice(this.#sorted.findLastIndex((each) => each <= value) + 1, 0, value)
    if (this.#values.length > WINDOWS) this.#sorted.splice(this.#sorted.indexOf(this.#values.shift()!), 1)
  }
}

function medianOf(values: readonly number[]): number {
  return values.toSorted((left, right) => left - right)[values.length >> 1]!
}
