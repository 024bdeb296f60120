/** Each bucket is 19% wider than the one before, so a quantile is within 10% of the true value. */
const BUCKETS_PER_DOUBLING = 4

/**
 * Counts of durations by bucket number. Bucket 0 has those under a millisecond. Histograms are stored, so the bucket
 * numbering must not change.
 */
export type Histogram = Record<number, number>

export function addDuration(histogram: Histogram, durationMs: number): void {
  const bucket = durationMs >= 1 ? 1 + Math.floor(Math.log2(durationMs) * BUCKETS_PER_DOUBLING) : 0
  histogram[bucket] = (histogram[bucket] ?? 0) + 1
}

export function addHistogram(sum: Histogram, other: Histogram): void {
  for (const [bucket, count] of Object.entries(other)) sum[+bucket] = (sum[+bucket] ?? 0) + count
}

/** The middle of the bucket that contains the quantile, or undefined for an empty histogram. */
export function quantileMs(histogram: Histogram, quantile: number): number | undefined {
  // The buckets need no sorting, because `Object.entries` lists integer keys in ascending order.
  const buckets = Object.entries(histogram)
  let remaining = quantile * buckets.reduce((sum, [, count]) => sum + count, 0)
  for (const [bucket, count] of buckets) {
    remaining -= count
    if (remaining > 0) continue
    return bucket === '0' ? 0 : Math.round(10 * 2 ** ((+bucket - 0.5) / BUCKETS_PER_DOUBLING)) / 10
  }
  return undefined
}
