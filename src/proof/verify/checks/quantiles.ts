/** The minimum, median, 95th and 99th percentiles, and maximum of a measurement. */
export interface Quantiles {
  readonly least: number
  readonly median: number
  readonly p95: number
  readonly p99: number
  readonly greatest: number
}

/** Computes the quantiles of `values`; undefined for an empty list. */
export function quantilesOf(values: readonly number[]): Quantiles | undefined {
  if (values.length === 0) return undefined
  const sorted = Float64Array.from(values).sort()
  const at = (part: number): number => sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * part))]!
  return { least: at(0), median: at(0.5), p95: at(0.95), p99: at(0.99), greatest: at(1) }
}
