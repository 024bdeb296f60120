import { Baseline } from './baseline.ts'

const WINDOW_MS = 10_000
/** How far the failure rate may exceed its usual value (baseline) before that is reported as an anomaly. */
const FAILURE_RATE_TOLERANCE = 0.05
const LATENCY_TOLERANCE_MS = 10

/**
 * Tracks the rate, latency and failure rate of calls in 10-second windows, and reports deviations from their baselines.
 * It reads no clock: the caller passes the time.
 */
export class AnomalyDetector {
  /** The baseline of the number of calls per window. Its tolerance allows for the random variation of small counts. */
  readonly #counts = new Baseline((baseline) => Math.max(baseline / 2, 5 * Math.sqrt(baseline) + 5))
  readonly #latencies = new Baseline((baseline) => baseline + LATENCY_TOLERANCE_MS)
  readonly #failures = new Baseline(() => FAILURE_RATE_TOLERANCE)
  #window = 0
  #calls = 0
  #failed = 0
  #totalMs = 0

  /** Records a finished call, and returns a message for each anomaly that should be reported now. */
  add(nowMs: number, latencyMs: number, hasFailed: boolean): readonly string[] {
    const window = Math.floor(nowMs / WINDOW_MS)
    const messages = window > this.#window && this.#calls > 0 ? this.#closeWindow() : []
    this.#window = window
    this.#calls++
    this.#totalMs += latencyMs
    if (hasFailed) this.#failed++
    return messages
  }

  #closeWindow(): readonly string[] {
    const messages: string[] = []
    const calls = this.#calls
    const baselineCalls = this.#counts.add(calls)
    const perSecond = (count: number): string => `${Math.round((count * 10_000) / WINDOW_MS) / 10}`
    if (baselineCalls !== undefined)
      messages.push(`${perSecond(calls)} calls per second (baseline ${perSecond(baselineCalls)})`)
    const latencyMs = this.#totalMs / calls
    const baselineMs = this.#latencies.add(latencyMs)
    if (baselineMs !== undefined && latencyMs > baselineMs)
      messages.push(`calls take ${Math.round(latencyMs)} ms (baseline ${Math.round(baselineMs)} ms)`)
    const failureRate = this.#failed / calls
    const baselineRate = this.#failures.add(failureRate)
    if (baselineRate !== undefined && failureRate > baselineRate)
      messages.push(
        `${Math.round(failureRate * 100)}% of calls fail (baseline ${Math.round(baselineRate * 100)}%)`,
      )
    this.#calls = 0
    this.#failed = 0
    this.#totalMs = 0
    return messages
  }
}
