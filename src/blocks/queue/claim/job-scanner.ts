import { compareBytes, prefixEnd } from '../../../foundation/bytes.ts'
import type { KeyRange, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../../core/block-context.ts'
import {
  decodeJobOrError,
  encodePosition,
  isDue,
  kindOf,
  type MalformedRow,
  partRange,
  positionOf,
  rankOf,
  rowKey,
  type StoredJob,
} from '../job-rows.ts'
import { gateWaitMs } from '../rate-gate.ts'

const PAGE_ROWS = { min: 16, max: 256 } as const
const READ_BYTES_MAX = 4 << 20
/**
 * How often to check whether the workers that hold claimed jobs are still alive. Polling is needed because no row of
 * the queue changes when a worker dies.
 */
export const HOLDER_POLL_MS = 1_000
/**
 * Minimum interval between two full scans of the queue. After a slow scan the interval is longer (see
 * `FULL_SCAN_COST_FACTOR`), so that a worker spends at most about 5% of its time on full scans.
 */
const FULL_SCAN_INTERVAL_MS = 1_000
export const FULL_SCAN_COST_FACTOR = 20
/**
 * Incremental scans of the queue start at a due time at least this far in the past, to find jobs added by a machine
 * whose clock is behind.
 */
const CLOCK_SKEW_MS = 200
export const DISTANT_MS = 60_000

export interface ScanResult {
  /** Rows that are due and not claimed, in queue order. */
  readonly claimable: StoredJob[]
  /** Whether the scan stopped at its limit, so that more may be waiting. */
  isFull: boolean
  /** The delay after which to scan again, even if nothing has changed. */
  rescanInMs: number
  /** The delay until the first row that is not due yet. */
  dueInMs: number
  /** Whether the next turn of a key waits only for that key's rate limit. */
  isGated?: boolean
  /** The rows from a job that is not due soon to the end of its priority. No scan reads past that job until it is due. */
  distant?: KeyRange
  readonly malformed: MalformedRow[]
}

interface Scan {
  readonly result: ScanResult
  readonly limit: number
  sizeBytes: number
}

/**
 * Reads the front of a queue without claiming anything: either its waiting jobs, or the round-robin order of its job
 * keys.
 *
 * Reading from the very start is slow, because the store must skip the tombstones of finished jobs. So the scanner
 * remembers the first live row of each priority, and most scans and all claims start there. A periodic full scan finds
 * rows that were inserted before that row.
 */
export class JobScanner {
  readonly #context: BlockContext
  readonly #queue: string
  readonly #kind: 'job' | 'next'
  readonly #skipsRetries: boolean
  /** For each known priority, the row key at which its waiting rows start. */
  readonly #heads = new Map<number, Uint8Array>()
  #fullScanAtMs = Number.NEGATIVE_INFINITY

  /** With `skipsRetries`, it finds only jobs that have not failed, and later scans begin after the retries that are due. */
  constructor(context: BlockContext, queue: string, kind: 'job' | 'next', { skipsRetries = false } = {}) {
    this.#context = context
    this.#queue = queue
    this.#kind = kind
    this.#skipsRetries = skipsRetries
  }

  get priorities(): Iterable<number> {
    return this.#heads.keys()
  }

  get fullScanInMs(): number {
    return this.#fullScanAtMs - this.#context.runtime.clock.monotonicMs()
  }

  get isFullScanDue(): boolean {
    return this.fullScanInMs <= 0
  }

  /** Makes the next scan or claim start at or before a row that was written. */
  noticeWritten(key: Uint8Array): void {
    const priority = kindOf(key) === this.#kind ? positionOf(key)?.priority : undefined
    if (priority === undefined) return
    const head = this.#heads.get(priority)
    if (head === undefined || compareBytes(key, head) < 0) this.#heads.set(priority, key)
  }

  /**
   * Records that this row was claimed, so that later scans can start there. Rows are claimed in order, so all earlier
   * rows of its priority are gone too.
   */
  noticeClaimed(key: Uint8Array): void {
    const priority = positionOf(key)?.priority
    if (priority !== undefined) this.#heads.set(priority, key)
  }

  requestFullScan(): void {
    this.#fullScanAtMs = Number.NEGATIVE_INFINITY
  }

  /** The key at which the rows of a priority start, as far as is known. */
  headOf(priority: number): Uint8Array {
    const head = this.#heads.get(priority)
    if (head === undefined) return rowKey(this.#queue, this.#kind, rankOf(priority))
    const recent = this.#recentKey(priority)
    return compareBytes(head, recent) < 0 ? head : recent
  }

  /** Finds up to `limit` claimable rows. */
  async scan(limit: number): Promise<ScanResult> {
    const { runtime } = this.#context
    const result: ScanResult = {
      claimable: [],
      malformed: [],
      isFull: false,
      rescanInMs: Number.POSITIVE_INFINITY,
      dueInMs: Number.POSITIVE_INFINITY,
    }
    const scan: Scan = { result, limit, sizeBytes: 0 }
    const startMs = runtime.clock.monotonicMs()
    // Scan the whole queue when that is due, or when no priority is known yet, because an incremental scan reads only
    // known priorities.
    if (this.isFullScanDue || this.#heads.size === 0) {
      const { from: first, to } = partRange(this.#queue, this.#kind)
      for (let from: Uint8Array | undefined = first; from !== undefined;)
        from = await this.#scanRange(from, to, scan)
      const endMs = runtime.clock.monotonicMs()
      this.#fullScanAtMs = endMs + Math.max(FULL_SCAN_INTERVAL_MS, FULL_SCAN_COST_FACTOR * (endMs - startMs))
      return result
    }
    for (const priority of [...this.#heads.keys()].sort((left, right) => right - left)) {
      if (result.isFull) break
      const from = this.headOf(priority)
      this.#heads.set(priority, this.#recentKey(priority))
      await this.#scanRange(from, this.#afterPriority(priority), scan)
    }
    result.rescanInMs = Math.min(result.rescanInMs, this.#fullScanAtMs - startMs)
    return result
  }

  /**
   * Scans up to the first row that is not due, and returns the key at which the next priority starts. Returns undefined
   * at the end of the range, or at the limit.
   */
  async #scanRange(
    from: Uint8Array,
    to: Uint8Array | undefined,
    scan: Scan,
  ): Promise<Uint8Array | undefined> {
    const { result } = scan
    const nowMs = this.#context.runtime.clock.wallMs()
    let priority: number | undefined
    for await (const row of this.#rows(from, to, scan.limit)) {
      const job = decodeJobOrError(row)
      if (job instanceof Error) {
        if (result.malformed.length < PAGE_ROWS.max) result.malformed.push({ row, error: job })
        continue
      }
      if (this.#skipsRetries && job.failedAt !== undefined && job.dueAt <= nowMs) {
        this.#heads.set(job.priority, job.key)
        continue
      }
      if (job.priority !== priority) this.#heads.set(job.priority, job.key)
      priority = job.priority
      const dueInMs = this.#dueInMs(job, nowMs)
      if (dueInMs > 0) {
        result.rescanInMs = Math.min(result.rescanInMs, dueInMs)
        result.dueInMs = Math.min(result.dueInMs, dueInMs)
        if (this.#hasGate(job)) result.isGated = true
        if (dueInMs > DISTANT_MS) result.distant = { from: job.key, to: this.#afterPriority(priority) }
        return this.#afterPriority(priority)
      }
      result.claimable.push(job)
      scan.sizeBytes += job.data.length
      result.isFull = result.claimable.length >= scan.limit || scan.sizeBytes > READ_BYTES_MAX
      if (result.isFull) return undefined
    }
    return undefined
  }

  /**
   * Yields the rows of a range, in pages of growing size. The pages need not share a snapshot, and most scans end in
   * the first one.
   */
  async *#rows(first: Uint8Array, to: Uint8Array | undefined, wanted: number): AsyncGenerator<StoredRow> {
    let limit = Math.min(wanted + 1, PAGE_ROWS.max)
    for (let from = first; ; limit = Math.min(Math.max(4 * limit, PAGE_ROWS.min), PAGE_ROWS.max)) {
      let count = 0
      for await (const row of this.#context.store.range({ from, to }, { limit, pageSize: limit })) {
        yield row
        if (++count === limit) from = Buffer.concat([row.key, Buffer.of(0)])
      }
      if (count < limit) return
    }
  }

  #dueInMs(job: StoredJob, nowMs: number): number {
    if (isDue(job, nowMs)) return 0
    return Math.min(
      job.dueAt - nowMs,
      this.#hasGate(job) ? gateWaitMs(this.#context.runtime, job.data) : Number.POSITIVE_INFINITY,
    )
  }

  #hasGate(job: StoredJob): boolean {
    return this.#kind === 'next' && job.data.length > 0
  }

  #afterPriority(priority: number): Uint8Array {
    return prefixEnd(rowKey(this.#queue, this.#kind, rankOf(priority)))!
  }

  #recentKey(priority: number): Uint8Array {
    const dueAt = Math.max(0, this.#context.runtime.clock.wallMs() - CLOCK_SKEW_MS)
    return rowKey(this.#queue, this.#kind, encodePosition({ id: '', priority, dueAt }))
  }
}
