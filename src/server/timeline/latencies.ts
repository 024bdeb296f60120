const LEAST_MS = 0.01
const GROWTH = 1.07
/** The number of histogram buckets. The last one holds every latency above ten minutes. */
const BUCKETS = Math.ceil(Math.log(600_000 / LEAST_MS) / Math.log(GROWTH))

const bucketOf = (tookMs: number): number =>
  Math.min(BUCKETS - 1, Math.ceil(Math.log(Math.max(LEAST_MS, tookMs) / LEAST_MS) / Math.log(GROWTH)))

/** A latency histogram of fixed size, whose buckets grow by 7 %. */
export class Latencies {
  readonly #counts = new Uint32Array(BUCKETS)
  #count = 0

  add(tookMs: number): void {
    this.#counts[bucketOf(tookMs)]!++
    this.#count++
  }

  addAll(others: Latencies): void {
    for (const [bucket, count] of others.#counts.entries()) this.#counts[bucket]! += count
    this.#count += others.#count
  }

  get count(): number {
    return this.#count
  }

  /**
   * Returns a latency quantile, such as the 99th percentile for a `share` of 0.99. Returns 0 if the histogram is empty.
   */
  quantileMs(share: number): number {
    let left = Math.ceil(share * this.#count)
    if (left === 0) return 0
    const bucket = this.#counts.findIndex((count) => (left -= count) <= 0)
    return Number((LEAST_MS * GROWTH ** bucket).toPrecision(3))
  }

  /** Whether at least the fraction `share` of the samples is in lower buckets than `tookMs`. */
  isAbove(tookMs: number, share: number): boolean {
    let others = this.#count - Math.ceil(share * this.#count)
    for (let bucket = bucketOf(tookMs); bucket < BUCKETS && others >= 0; bucket++)
      others -= this.#counts[bucket]!
    return others >= 0
  }

  clear(): void {
    if (this.#count > 0) this.#counts.fill(0)
    this.#count = 0
  }
}
