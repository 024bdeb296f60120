import { compareBytes, utf8 } from '../../foundation/bytes.ts'
import type { StoredRow } from '../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../core/block-context.ts'
import type { CircuitBreaker } from '../core/circuit-breaker.ts'
import { afterPriority, decodeJobOrError, jobKey, partRange, priorityOf, type StoredJob } from './job-rows.ts'

/** Limits of the read-ahead, which lets one scan supply several claim commits. */
const READ_AHEAD_JOBS = 256
const READ_AHEAD_BYTES = 4 << 20
/** No job row changes when its holder dies, so claimed jobs are polled at this interval. */
const HOLDER_POLL_MS = 1_000
/** Full scans are at least this far apart, and take at most about a twentieth of the time. */
const FULL_SCAN_INTERVAL_MS = 1_000
const FULL_SCAN_COST_FACTOR = 20
/** Incremental scans start at least this far in the past, to find jobs added by a machine whose clock is behind. */
const CLOCK_SKEW_MS = 200

export interface ScanResult {
  /** Jobs that are due and not claimed, in queue order. */
  readonly claimable: StoredJob[]
  sizeBytes: number
  /** The delay after which to scan again, even if nothing has changed. */
  rescanInMs: number
  /** The best candidate for a probe among the retries that the circuit breaker holds back. Only a full scan sets it. */
  probe?: StoredJob
  readonly malformed: { readonly row: StoredRow; readonly error: Error }[]
}

/**
 * Finds the jobs that can be claimed. The store has to read past the tombstones of deleted jobs, so most scans are
 * incremental: they start at the first job that the previous scan found. A full scan runs periodically.
 */
export class JobScanner {
  readonly #context: BlockContext
  readonly #queue: string
  readonly #breaker: CircuitBreaker | undefined
  /** The key at which the next incremental scan starts, for each priority. */
  #heads = new Map<number, Uint8Array>()
  #fullScanAtMs = Number.NEGATIVE_INFINITY

  /** With a breaker it skips the retries that are held back, and later scans begin after them. */
  constructor(context: BlockContext, queue: string, breaker?: CircuitBreaker) {
    this.#breaker = breaker
    this.#context = context
    this.#queue = queue
  }

  /**
   * Makes the next scan start at or before a changed row. Between full scans, this is the only way to learn of a new
   * priority.
   */
  noticeChange(key: Uint8Array): void {
    const priority = priorityOf(key)
    if (priority === undefined) return
    const head = this.#heads.get(priority)
    if (head === undefined || compareBytes(key, head) < 0) this.#heads.set(priority, key)
  }

  /** Makes the next scan a full scan. */
  requestFullScan(): void {
    this.#fullScanAtMs = Number.NEGATIVE_INFINITY
  }

  /** `session` is the key of this process's session, which is known to be alive. */
  async scan(session: string): Promise<ScanResult> {
    const { clock } = this.#context.runtime
    const result: ScanResult = {
      claimable: [],
      malformed: [],
      sizeBytes: 0,
      rescanInMs: Number.POSITIVE_INFINITY,
    }
    const isAliveBySession = new Map([[session, Promise.resolve(true)]])
    const isAlive = (holder: string): Promise<boolean> => {
      const known =
        isAliveBySession.get(holder) ?? this.#context.store.get(utf8(holder)).then(({ exists }) => exists)
      isAliveBySession.set(holder, known)
      return known
    }
    const startMs = clock.monotonicMs()
    // Without a known priority, an incremental scan would read nothing.
    if (startMs >= this.#fullScanAtMs || this.#heads.size === 0) {
      let from: Uint8Array | undefined = partRange(this.#queue, 'job').from
      while (from !== undefined) from = await this.#scanRange(from, undefined, result, isAlive)
      const endMs = clock.monotonicMs()
      this.#fullScanAtMs = endMs + Math.max(FULL_SCAN_INTERVAL_MS, FULL_SCAN_COST_FACTOR * (endMs - startMs))
      if (this.#breaker !== undefined)
        result.rescanInMs = Math.min(result.rescanInMs, this.#fullScanAtMs - endMs)
      return result
    }
    for (const [priority, head] of [...this.#heads].sort(([left], [right]) => right - left)) {
      if (isFull(result)) break
      const recent = this.#recentKey(priority)
      const from = compareBytes(head, recent) < 0 ? head : recent
      this.#heads.set(priority, recent)
      await this.#scanRange(from, afterPriority(this.#queue, priority), result, isAlive)
    }
    result.rescanInMs = Math.min(result.rescanInMs, this.#fullScanAtMs - startMs)
    return { ...result, probe: undefined }
  }

  /**
   * Scans up to the first job that is not due, and returns the key at which the next priority starts. Returns undefined
   * at the end of the range, or when the read-ahead is full.
   */
  async #scanRange(
    from: Uint8Array,
    to: Uint8Array | undefined,
    result: ScanResult,
    isAlive: (session: string) => Promise<boolean>,
  ): Promise<Uint8Array | undefined> {
    const { store, runtime } = this.#context
    const nowMs = runtime.clock.wallMs()
    let priority: number | undefined
    const recentKeys = new Map<number, Uint8Array>()
    const recentKey = (of: number): Uint8Array =>
      recentKeys.get(of) ?? recentKeys.set(of, this.#recentKey(of, nowMs)).get(of)!
    const range = { from, to: to ?? partRange(this.#queue, 'job').to }
    for await (const row of store.range(range, { pageSize: READ_AHEAD_JOBS })) {
      const job = decodeJobOrError(row)
      if (job instanceof Error) {
        if (result.malformed.length < READ_AHEAD_JOBS) result.malformed.push({ row, error: job })
        continue
      }
      if (
        job.dueAt <= nowMs &&
        job.by === undefined &&
        this.#breaker?.holdsBack({ ...job, counted: job.begun })
      ) {
        if (result.probe === undefined || this.#probeRank(job) < this.#probeRank(result.probe))
          result.probe = job
        if (job.priority !== priority) this.#heads.set(job.priority, recentKey(job.priority))
        continue
      }
      if (job.priority !== priority) this.#heads.set(job.priority, job.key)
      priority = job.priority
      // A job without a delay is always due, even if the clock of the process that added it is ahead.
      if (job.dueAt > Math.max(nowMs, job.addedAt)) {
        result.rescanInMs = Math.min(result.rescanInMs, job.dueAt - nowMs)
        return afterPriority(this.#queue, priority)
      }
      if (job.by !== undefined && (await isAlive(job.by.session))) {
        result.rescanInMs = Math.min(result.rescanInMs, HOLDER_POLL_MS)
        continue
      }
      result.claimable.push(job)
      result.sizeBytes += job.data.length
      if (isFull(result)) return undefined
    }
    return undefined
  }

  #probeRank(job: StoredJob): number {
    return this.#breaker!.probeRank(job.id, job.begun + (job.spared ?? 0))
  }

  #recentKey(priority: number, nowMs = this.#context.runtime.clock.wallMs()): Uint8Array {
    const dueAt = nowMs - CLOCK_SKEW_MS
    return jobKey(this.#queue, { id: '', priority, dueAt })
  }
}

/** Whether the read-ahead limit was reached, so that more jobs may be waiting. */
export const isFull = ({ claimable, sizeBytes }: ScanResult): boolean =>
  claimable.length >= READ_AHEAD_JOBS || sizeBytes > READ_AHEAD_BYTES
