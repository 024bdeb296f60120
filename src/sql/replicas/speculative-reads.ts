import type { Probe } from './probe.ts'

/** A speculative read that takes longer may be a slow query or an unresponsive replica; the probe determines which. */
const PROBE_AFTER_MS = 10
const SKIPPED_MAX = 1_024

/** The result of a read that was pipelined after a query for the replica's position. */
export interface SpeculativeResult<Result> {
  /** The replica's position before the read started. */
  readonly at: bigint | undefined
  /** Undefined if the read must be repeated without speculation. */
  readonly result: Result | undefined
}

/**
 * Saves the round trip for one replica's position by pipelining the read. A read that runs before the replica has
 * caught up is wasted, so each miss doubles the number of reads that check the position first.
 */
export class SpeculativeReads {
  readonly #probe: Probe
  #penalty = 0
  #toSkip = 0

  constructor(probe: Probe) {
    this.#probe = probe
  }

  /** Whether the next read should be speculative. */
  shouldSpeculate(waitMs: number): boolean {
    if (this.#toSkip === 0) return waitMs > PROBE_AFTER_MS
    this.#toSkip--
    return false
  }

  /** The result, if the replica had reached `needed` before the read. After `too-old` the connection is still busy. */
  async validate<Result>(
    reading: Promise<SpeculativeResult<Result>>,
    needed: bigint,
    waitMs: number,
  ): Promise<Result | 'again' | 'too-old'> {
    let timer: NodeJS.Timeout | undefined
    const response = await new Promise<SpeculativeResult<Result> | undefined>((resolve, reject) => {
      reading.then(resolve, reject)
      timer = setTimeout(async () => {
        if (!(await this.#probe.waitForReplay(needed, waitMs - PROBE_AFTER_MS))) resolve(undefined)
      }, PROBE_AFTER_MS)
    }).finally(() => clearTimeout(timer))
    if (response?.at !== undefined && response.at >= needed) {
      this.#probe.recordReplayed(response.at)
      this.#penalty >>= 1
      return response.result ?? 'again'
    }
    // Misses of concurrent reads count as one.
    if (this.#toSkip === 0) this.#toSkip = this.#penalty = Math.min(2 * this.#penalty + 1, SKIPPED_MAX)
    return response === undefined ? 'too-old' : 'again'
  }
}
