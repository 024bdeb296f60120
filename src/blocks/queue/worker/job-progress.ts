import { DureError } from '../../../foundation/errors.ts'
import { withoutRecording } from '../../../ports/key-value/handler-writes.ts'
import type { Comparison } from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { type BlockContext, pause } from '../../core/block-context.ts'
import { errorText } from '../../core/error-text.ts'
import { logOf } from '../../core/monitor.ts'
import { encodeJson } from '../../keyspace/value-codec.ts'
import { rowKey } from '../job-rows.ts'

const PROGRESS_BYTES_MAX = 64 << 10
const WRITE_INTERVAL_MS = 100

interface ReportingJob {
  readonly queue: string
  readonly id: string
  readonly claim: Comparison
  /**
   * Whether this attempt has completed the job with `tx.confirm`. Its latest progress report is then stored together
   * with its result.
   */
  readonly isConfirmed: () => Promise<boolean>
  readonly ttlMs: number | undefined
}

/** Encodes a progress report as JSON. Throws `invalid` for a value that cannot be stored. */
export function encodeProgress(progress: unknown): Uint8Array {
  const value = encodeJson(progress)
  if (value.length <= PROGRESS_BYTES_MAX) return value
  return refuseArgument(
    `the progress has ${value.length} bytes`,
    `at most ${PROGRESS_BYTES_MAX} are accepted`,
  )
}

/**
 * Stores the progress reports of one attempt. They go into a separate row, because rewriting the job's row would change
 * its version, which is the fencing token. Frequent reports are coalesced.
 */
export class ProgressWriter {
  /** The latest report. The commit that ends the attempt stores it. */
  latest: Uint8Array | undefined
  readonly #context: BlockContext
  readonly #job: ReportingJob
  readonly #ended = new AbortController()
  #isWriting = false
  #isLost = false

  constructor(context: BlockContext, job: ReportingJob) {
    this.#context = context
    this.#job = job
  }

  /** Implements `job.report`. Throws `invalid` synchronously for a value that cannot be stored. */
  report(progress: unknown): Promise<void> {
    const value = encodeProgress(progress)
    if (!this.#ended.signal.aborted) this.latest = value
    // A lost report is no lost effect, because the next one replaces it.
    const reported = withoutRecording(() => this.#report(value))
    // Prevent an unhandled rejection, because a handler need not await `report`. Such a handler still learns of a lost
    // claim from `job.signal`, or when its next commit under the claim fails.
    reported.catch(() => undefined)
    return reported
  }

  /** Ends progress reporting: later reports are refused. */
  end(): void {
    this.#ended.abort()
  }

  async #report(value: Uint8Array): Promise<void> {
    if (!this.#isWriting && !this.#ended.signal.aborted) {
      this.#isWriting = true
      await this.#write(value)
      void this.#writeLater(value)
    }
    if (!this.#isLost && !this.#ended.signal.aborted) return
    throw new DureError(
      'lease-lost',
      `the progress of job ${this.#job.id} was not stored, because this attempt has ended`,
    )
  }

  async #writeLater(first: Uint8Array): Promise<void> {
    for (let written = first; ;) {
      await pause(this.#context.runtime, WRITE_INTERVAL_MS, this.#ended.signal)
      if (this.latest === written || this.#ended.signal.aborted || this.#isLost) break
      written = this.latest!
      await this.#write(written)
    }
    this.#isWriting = false
  }

  /** Writes a progress report. An error is only logged, because an outage of the store must not fail the job. */
  async #write(value: Uint8Array): Promise<void> {
    const { queue, id, claim, isConfirmed, ttlMs } = this.#job
    const operations = [{ kind: 'put', key: rowKey(queue, 'checkpoint', id), value, ttlMs } as const]
    try {
      const { committed } = await this.#context.store.commit({ comparisons: [claim], operations })
      this.#isLost = !committed && !(await isConfirmed())
    } catch (err) {
      const where = `queue ${queue}`
      const message = `${where}: the progress of job ${id} could not be stored: ${errorText(err)}`
      logOf(this.#context).warn({ event: 'progress-lost', where, job: id, err }, message)
    }
  }
}
