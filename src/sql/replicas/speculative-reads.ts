import type { Probe } from './probe.ts'

/** An early read that takes longer may be a long read, or its replica may be silent: the probe finds out. */
const PROBE_AFTER_MS = 10
const SKIPPED_MAX = 1_024

/** The answer to a read that was sent right behind the question where its replica is. */
export interface SpeculativeResult<Result> {
  /** Where the replica was before the read began. */
  readonly at: bigint | undefined
  /** Undefined if the read has to be repeated in the usual way. */
  readonly result: Result | undefined
}

/**
 * Saves the round trip for the position of one replica. A read that comes too early is wasted, so each such read doubles the number of reads that
 * ask first.
 */
export class SpeculativeReads {
  readonly #probe: Probe
  #penalty = 0
  #toSkip = 0

  constructor(probe: Probe) {
    this.#probe = probe
  }

  /** Whether the next read should be sent early. */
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
    // Reads that were under way together count as one.
    if (this.#toSkip === 0) this.#toSkip = this.#penalty = Math.min(2 * this.#penalty + 1, SKIPPED_MAX)
    return response === undefined ? 'too-old' : 'again'
  }
}
