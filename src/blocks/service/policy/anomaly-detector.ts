import { Usual } from './baseline.ts'

const WINDOW_MS = 10_000
/** How far the failure rate may exceed its baseline without being reported. */
const FAILED_SHARE = 0.05
const SLOWER_MS = 10

/**
 * Tracks the rate, latency and failure rate of calls in 10-second windows, and reports deviations from their baselines.
 * It reads no clock: the caller passes the time.
 */
export class CallFigures {
  /** The tolerance allows for the random variation of small counts. */
  readonly #counts = new Usual((usual) => Math.max(usual / 2, 5 * Math.sqrt(usual) + 5))
  readonly #times = new Usual((usual) => usual + SLOWER_MS)
  readonly #failures = new Usual(() => FAILED_SHARE)
  #window = 0
  #calls = 0
  #failed = 0
  #tookMs = 0

  /** Records a finished call, and returns a message for each anomaly that should be reported now. */
  add(nowMs: number, tookMs: number, hasFailed: boolean): readonly string[] {
    const window = Math.floor(nowMs / WINDOW_MS)
    const told = window > this.#window && this.#calls > 0 ? this.#turn() : []
    this.#window = window
    this.#calls++
    this.#tookMs += tookMs
    if (hasFailed) this.#failed++
    return told
  }

  #turn(): readonly string[] {
    const told: string[] = []
    const calls = this.#calls
    const usualCalls = this.#counts.add(calls)
    const perSecond = (count: number): string => `${Math.round((count * 10_000) / WINDOW_MS) / 10}`
    if (usualCalls !== undefined)
      told.push(`${perSecond(calls)} calls come in a second, and usually ${perSecond(usualCalls)}`)
    const tookMs = this.#tookMs / calls
    const usualMs = this.#times.add(tookMs)
    if (usualMs !== undefined && tookMs > usualMs)
      told.push(`calls take ${Math.round(tookMs)} ms, and usually ${Math.round(usualMs)} ms`)
    const share = this.#failed / calls
    const usualShare = this.#failures.add(share)
    if (usualShare !== undefined && share > usualShare)
      told.push(`${Math.round(share * 100)}% of the calls fail, and usually ${Math.round(usualShare * 100)}%`)
    this.#calls = 0
    this.#failed = 0
    this.#tookMs = 0
    return told
  }
}
