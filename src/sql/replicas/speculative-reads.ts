import type { Probe } from './probe.ts'

/**
 * How long to wait for a pipelined read before querying the replica's replay position on a separate connection. That
 * query tells a slow read from an unresponsive replica.
 */
const PROBE_AFTER_MS = 10
const SKIPPED_MAX = 1_024

/** The result of a read that was pipelined after a query for the replica's position. */
export interface SpeculativeResult<Result> {
  /** The replica's replay position before the read started. */
  readonly at: bigint | undefined
  /** The read's result. Undefined if the read must be repeated without pipelining. */
  readonly result: Result | undefined
}

/**
 * Saves a round trip by sending a read together with the query for the replica's replay position. If the replica turns
 * out to be behind, the result is discarded, and the next few reads check the position first. Their number doubles with
 * each further miss.
 */
export class SpeculativeReads {
  readonly #probe: Probe
  #penalty = 0
  #toSkip = 0

  constructor(probe: Probe) {
    this.#probe = probe
  }

  /** Whether the next read should be sent together with the replay position query, instead of after it. */
  shouldSpeculate(waitMs: number): boolean {
    if (this.#toSkip === 0) return waitMs > PROBE_AFTER_MS
    this.#toSkip--
    return false
  }

  /**
   * Returns the result of a pipelined read if the replica had replayed log position `needed` before the read ran.
   * Returns `again` if the read must be repeated. Returns `too-old` if the replica neither responded nor caught up
   * within `waitMs`; the read then still occupies its connection.
   */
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
    // The replica was behind, so suspend pipelining for the next reads, with exponential backoff. If it is already
    // suspended, a concurrent read has raised the backoff, so do not raise it again.
    if (this.#toSkip === 0) this.#toSkip = this.#penalty = Math.min(2 * this.#penalty + 1, SKIPPED_MAX)
    return response === undefined ? 'too-old' : 'again'
  }
}
