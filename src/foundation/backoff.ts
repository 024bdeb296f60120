/** An exponential backoff: `firstMs`, multiplied by `factor` for each further retry, and capped at `maxMs`. */
export interface Backoff {
  readonly firstMs: number
  readonly maxMs: number
  /** The growth factor of the delay (default 2). */
  readonly factor?: number
  readonly jitter?: undefined
}

/** A backoff with random delays, so that callers that failed together do not retry together. */
export interface JitteredBackoff extends Omit<Backoff, 'jitter'> {
  /** How the delay is randomized: `equal` picks 50% to 100% of the exponential delay, and `full` picks 0% to 100%. */
  readonly jitter: 'equal' | 'full'
}

/**
 * Caps the exponent of the backoff so that the power stays finite. Otherwise a `firstMs` of 0 times infinity would be
 * NaN.
 */
const EXPONENT_MAX = 64

/**
 * Returns the delay before a retry. `retry` is 0 for the first retry, whose delay before jitter is `firstMs`. `draw` is
 * a random number in [0, 1), supplied by the caller so that simulations stay deterministic.
 */
export function backoffMs(backoff: Backoff, retry: number): number
export function backoffMs(backoff: JitteredBackoff, retry: number, draw: number): number
export function backoffMs(backoff: Backoff | JitteredBackoff, retry: number, draw = 1): number {
  const { firstMs, maxMs, factor = 2, jitter } = backoff
  const nominalMs = Math.min(firstMs * factor ** Math.min(Math.max(retry, 0), EXPONENT_MAX), maxMs)
  return nominalMs * (jitter === 'equal' ? 0.5 + draw / 2 : draw)
}
