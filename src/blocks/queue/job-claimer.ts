import { backoffMs, type JitteredBackoff } from '../../foundation/backoff.ts'
import { compareBytes, text, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { CallOptions, Comparison, Operation } from '../../ports/key-value/key-value-store.ts'
import type { Lease } from '../../ports/key-value/lease.ts'
import { absent, type Version } from '../../ports/key-value/version.ts'
import type { Change } from '../../ports/key-value/watch.ts'
import { BackgroundTask } from '../core/background-task.ts'
import { type BlockContext, pause } from '../core/block-context.ts'
import type { CircuitBreaker } from '../core/circuit-breaker.ts'
import type { ClaimSession, Session } from '../core/claim/claim-session.ts'
import { waitForChange } from '../core/rows/wait-for-change.ts'
import type { ConcurrencySlots } from './concurrency-slots.ts'
import {
  decodeJob,
  decodeJobOrError,
  encodeJob,
  type Holder,
  rowKey,
  type StoredJob,
  watchedRange,
} from './job-rows.ts'
import { isFull, JobScanner, type ScanResult } from './job-scanner.ts'
import type { NewJob } from './new-jobs.ts'

/** Maximum age of a scan that is used for claims. Jobs of a higher priority may have been added since. */
const SCAN_AGE_MS_MAX = 100
/** Maximum number of jobs, and of bytes of their data, claimed per commit. */
const CLAIM_JOBS_MAX = 100
const CLAIM_BYTES_MAX = 1_500_000
/** Maximum wait between scans. A watch alone is not enough, because it may end without a change and clocks differ. */
const POLL_INTERVAL_MS = 5_000
/** The same for a queue without any job, where only a change can make a job claimable. */
const EMPTY_QUEUE_POLL_INTERVAL_MS = 300_000
const EMPTY_SCANS_MAX = 3
const EMPTY_WAKE_BACKOFF: JitteredBackoff = { firstMs: 1, maxMs: 100, factor: 4, jitter: 'full' }

/** The row of the rate limiter, and the number of jobs that it allows now. */
interface RateLimit extends Comparison {
  readonly count: number
}

/** A job that this process has claimed. Its row keeps this version for as long as the claim holds. */
export interface ClaimedJob extends StoredJob {
  readonly lease: Lease
  /** The key of this process's session. `by` names the previous holder, if one lost its claim. */
  readonly session: string
}

interface ClaimerOptions {
  readonly queue: string
  readonly where: string
  readonly perSecond: number | undefined
  readonly breaker: CircuitBreaker
  /** Whether a retry that the breaker holds back may start now. */
  readonly mayProbe: () => boolean
  /** Receives the rows that are not jobs. They are skipped. */
  readonly onMalformed: (rows: ScanResult['malformed']) => Promise<void>
}

/** The outcome of `JobClaimer.add`. If it has neither `job` nor `error`, nothing was added. */
export interface AddOutcome {
  readonly job?: NewJob
  readonly error?: unknown
  /** The claimed job. After a commit with an unknown outcome, a promise that resolves once the outcome is known. */
  readonly claimed?: ClaimedJob | Promise<ClaimedJob | undefined>
}

/**
 * Claims the jobs of a queue for one worker. A claim writes the holder into the job's row, in a commit that compares
 * the version that was read. It is valid while the holder's session exists, so a process that dies needs no cleanup.
 */
export class JobClaimer {
  readonly #context: BlockContext
  readonly #session: ClaimSession
  readonly #queue: string
  readonly #perSecond: number | undefined
  readonly #worker: string
  readonly #options: ClaimerOptions
  /**
   * Each scanner keeps its own start positions. The second is used while the breaker is open, and starts after the
   * retries that are held back.
   */
  readonly #scanners: readonly [all: JobScanner, firstAttempts: JobScanner]
  #wasBreakerOpen = false
  /** Resolves the outcome of a claim whose commit got no response. */
  readonly #resolving: BackgroundTask
  #lastScan: ScanResult | undefined
  #scannedAtMs = 0
  #isPaused = false
  #additions = 0
  /** Consecutive scans that found nothing, since the last claim. */
  #emptyScans = 0
  #isWoken = false
  /** Wake-ups since the last claim that found nothing, because other workers were faster. */
  #emptyWakeUps = 0
  /** Whether the queue may contain waiting jobs that the last scan did not read. */
  #mayHaveMore = true
  /** Whether another worker recently claimed the same jobs first. If so, this one starts at a random offset. */
  #isContested = false

  constructor(context: BlockContext, session: ClaimSession, options: ClaimerOptions) {
    const { queue, where, perSecond, breaker } = options
    this.#options = options
    this.#context = context
    this.#session = session
    this.#queue = queue
    this.#perSecond = perSecond
    this.#worker = context.runtime.random.id().toString(36)
    this.#scanners = [new JobScanner(context, queue), new JobScanner(context, queue, breaker)]
    this.#resolving = new BackgroundTask(context, { where, action: 'check the outcome of a claim' })
  }

  /** Whether the queue is known to have no waiting jobs, so that a new job would overtake none. */
  get isEmpty(): boolean {
    return !this.#mayHaveMore && !this.#isPaused && this.#lastScan?.claimable.length === 0
  }

  /** Adds a job that is already claimed by this worker, which saves a commit. */
  async add(create: (by: Holder) => Promise<NewJob>, options: CallOptions): Promise<AddOutcome> {
    const session = this.#session.current
    if (session === undefined) return {}
    const holder = this.#holder(session)
    // Two additions of one id may write the same row. After a lost response, the unique holder shows which one did.
    const by = { ...holder, worker: `${holder.worker}.${this.#additions++}` }
    let job: NewJob
    try {
      job = await create(by)
    } catch (error) {
      return { error }
    }
    const { operations, stored, unused } = job
    const claim = { lease: session.lease, session: holder.session }
    try {
      const comparisons = this.#preconditions(session)
      if (unused !== undefined) comparisons.push(unused)
      const result = await this.#context.store.commit({ comparisons, operations }, options)
      if (result.committed) return { job, claimed: { ...stored, version: result.version, ...claim } }
      this.#isPaused = result.found[1] !== absent
      // The next claim finds the same mismatch, and reports an error in repairing it.
      void this.#session.recoverFromMismatch(session, result.found[0]).catch(() => undefined)
      return {}
    } catch (error) {
      if (error instanceof DureError && error.outcome === 'failed') return { error }
      const resolved = this.#resolveUnknownClaim(session, { ...stored, begun: 0 }, by)
      return { error, claimed: resolved.then((version) => version && { ...stored, version, ...claim }) }
    }
  }

  /**
   * Claims jobs for the free slots, and acquires one slot for each. If there are none to claim, it waits for a change.
   * The result may be empty, for example after such a wait or a conflict; the caller then calls again.
   * `isRetry` keeps the wait short, because the worker counts as recovered only when this call has returned.
   */
  async claim(
    slots: ConcurrencySlots,
    signal: AbortSignal,
    isRetry: boolean,
  ): Promise<readonly ClaimedJob[]> {
    const { store, runtime } = this.#context
    const isStale = runtime.clock.monotonicMs() - this.#scannedAtMs > SCAN_AGE_MS_MAX
    const hasBreakerChanged = this.#options.breaker.isOpen !== this.#wasBreakerOpen
    if (!this.#lastScan?.claimable.length || isStale || hasBreakerChanged || this.#isPaused) {
      // The watch would miss a change between the scan and the cursor, so the cursor is read first if the scan is
      // likely to be empty. After a wake-up the scan usually finds a job, so the cursor is left to the next scan.
      const wasWoken = this.#isWoken
      const isWoken = wasWoken && this.#emptyScans <= EMPTY_SCANS_MAX
      this.#isWoken = false
      const from = this.#emptyScans > 0 && !isWoken ? await store.cursor() : undefined
      if (this.#isPaused) {
        this.#isPaused = (await store.get(rowKey(this.#queue, 'halt'))).exists
        if (!this.#isPaused) for (const scanner of this.#scanners) scanner.requestFullScan()
      }
      const { claimable, rescanInMs } = await this.#scan()
      if (claimable.length === 0 || this.#isPaused) {
        this.#emptyScans++
        if (wasWoken) this.#emptyWakeUps++
        if (from === undefined) return []
        const waitMs = this.#isPaused ? POLL_INTERVAL_MS : Math.min(Math.max(rescanInMs, 1), POLL_INTERVAL_MS)
        const isEmpty = !this.#isPaused && rescanInMs === Number.POSITIVE_INFINITY
        const { fencingRow, lease } = await this.#session.open()
        const ownSession = text(fencingRow.key)
        const firstJob = rowKey(this.#queue, 'job')
        const isRelevant = (change: Change): boolean => requiresScan(ownSession, firstJob, change)
        const changed = await waitForChange(this.#context, watchedRange(this.#queue), {
          from,
          waitMs,
          quietMs: isEmpty && !isRetry ? EMPTY_QUEUE_POLL_INTERVAL_MS : waitMs,
          signal,
          // A lost lease ends the long wait, so that the worker reports an outage and opens a new session.
          leaseSignal: isEmpty ? lease.signal : undefined,
          isRelevant,
        })
        this.#isWoken = changed !== undefined
        if (this.#isWoken) this.#mayHaveMore = true
        if (changed !== undefined) for (const scanner of this.#scanners) scanner.noticeChange(changed)
        // A change wakes all idle workers, but one is enough. Workers that often found nothing back off.
        const afterMs = backoffMs(EMPTY_WAKE_BACKOFF, this.#emptyWakeUps, runtime.random.next())
        if (this.#isWoken && this.#emptyWakeUps > 1) await pause(runtime, afterMs, signal)
        return []
      }
    }
    const rateLimit =
      this.#perSecond === undefined ? undefined : await this.#readRateLimit(this.#perSecond, signal)
    const count = Math.min(slots.free, rateLimit?.count ?? Number.POSITIVE_INFINITY)
    if (count === 0) return []
    const jobs = this.#choose(this.#lastScan!.claimable, count)
    slots.acquire(jobs.length)
    let claimed: readonly ClaimedJob[] = []
    try {
      claimed = await this.#commitClaim(jobs, rateLimit)
      return claimed
    } finally {
      if (claimed.length === 0) slots.release(jobs.length)
    }
  }

  async #scan(): Promise<ScanResult> {
    const { fencingRow } = await this.#session.open()
    const { breaker, mayProbe, onMalformed } = this.#options
    this.#wasBreakerOpen = breaker.isOpen
    const scan = await this.#scanners[breaker.isOpen ? 1 : 0].scan(text(fencingRow.key))
    if (scan.probe !== undefined && mayProbe()) scan.claimable.push(scan.probe)
    if (scan.malformed.length > 0) await onMalformed(scan.malformed)
    this.#lastScan = scan
    this.#mayHaveMore = isFull(this.#lastScan)
    this.#scannedAtMs = this.#context.runtime.clock.monotonicMs()
    return this.#lastScan
  }

  /**
   * Reads the rate limiter, and waits if it is exhausted. It allows the jobs of 100 ms at once, so that a high rate
   * does not need a commit per job.
   */
  async #readRateLimit(perSecond: number, signal: AbortSignal): Promise<RateLimit> {
    const { store, runtime } = this.#context
    const key = rowKey(this.#queue, 'gate')
    const { value, version } = await store.get(key)
    const waitMs = value === undefined ? 0 : Number(text(value)) - runtime.clock.wallMs()
    if (waitMs > 0) await pause(runtime, waitMs, signal)
    return { key, version, count: waitMs > 0 ? 0 : Math.ceil(perSecond / 10) }
  }

  #choose(claimable: StoredJob[], count: number): StoredJob[] {
    // The random offset stays within the highest priority.
    const offsetMax =
      claimable.findLastIndex(({ priority }) => priority === claimable[0]!.priority) + 1 - count
    const first = this.#isContested && offsetMax > 0 ? this.#context.runtime.random.integer(0, offsetMax) : 0
    let end = first
    let sizeBytes = 0
    while (end < claimable.length && end - first < Math.min(count, CLAIM_JOBS_MAX)) {
      sizeBytes += claimable[end]!.data.length
      if (end > first && sizeBytes > CLAIM_BYTES_MAX) break
      end++
    }
    return claimable.splice(first, end - first)
  }

  async #commitClaim(
    jobs: readonly StoredJob[],
    rateLimit: RateLimit | undefined,
  ): Promise<readonly ClaimedJob[]> {
    const session = await this.#session.open()
    const { lease } = session
    const by = this.#holder(session)
    const operations = jobs.map(
      (job): Operation => ({
        kind: 'put',
        key: job.key,
        value: encodeJob({ ...job, begun: job.begun + 1, by }, job.data),
      }),
    )
    const comparisons = this.#preconditions(session)
    if (rateLimit !== undefined) {
      const nextClaimAtMs = this.#context.runtime.clock.wallMs() + (jobs.length * 1_000) / this.#perSecond!
      comparisons.push({ key: rateLimit.key, version: rateLimit.version })
      operations.push({ kind: 'put', key: rateLimit.key, value: utf8(String(nextClaimAtMs)) })
    }
    comparisons.push(...jobs.map(({ key, version }) => ({ key, version })))
    let version: Version | undefined
    try {
      const result = await this.#context.store.commit({ comparisons, operations })
      if (!result.committed) {
        this.#isPaused = result.found[1] !== absent
        this.#isContested = !this.#isPaused
        this.#lastScan = undefined
        await this.#session.recoverFromMismatch(session, result.found[0])
        return []
      }
      version = result.version
      this.#emptyScans = 0
      this.#emptyWakeUps = 0
      this.#isContested &&= this.#context.runtime.random.next() < 0.9
    } catch (error) {
      if (error instanceof DureError && error.outcome === 'failed') throw error
      version = await this.#resolveUnknownClaim(session, jobs[0]!, by)
    }
    if (version === undefined) return []
    return jobs.map((job) => ({
      ...job,
      begun: job.begun + 1,
      version: version!,
      lease,
      session: by.session,
    }))
  }

  #holder({ fencingRow }: Session): Holder {
    return { session: text(fencingRow.key), worker: this.#worker }
  }

  /** The preconditions of every claim: the session is not fenced, and the queue is not paused. */
  #preconditions({ fencingRow }: Session): Comparison[] {
    return [fencingRow, { key: rowKey(this.#queue, 'halt'), version: absent }]
  }

  /**
   * Resolves a claim whose commit got no response. Fences the session, so that the commit cannot be applied later, and
   * returns the version of its rows if it was applied.
   */
  async #resolveUnknownClaim(
    session: Session,
    job: Pick<StoredJob, 'key' | 'begun'>,
    holder: Holder,
  ): Promise<Version | undefined> {
    const { store } = this.#context
    return await this.#resolving.retryUntilAborted(session.lease.signal, async () => {
      await this.#session.fence(session)
      const found = await store.get(job.key)
      if (!found.exists) return undefined
      const { by, begun } = decodeJob({ key: job.key, ...found })
      return by?.worker === holder.worker && begun === job.begun + 1 ? found.version : undefined
    })
  }
}

/** Whether a change requires a scan. Deletions of jobs, and claims by this process, do not. */
function requiresScan(session: string, firstJob: Uint8Array, change: Change): boolean {
  // The queue was paused or resumed.
  if (compareBytes(change.key, firstJob) < 0) return true
  if (change.kind !== 'put') return false
  const job = decodeJobOrError(change)
  return job instanceof Error || job.by?.session !== session
}
