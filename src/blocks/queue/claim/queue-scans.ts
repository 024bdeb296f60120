import { compareBytes, text, utf8 } from '../../../foundation/bytes.ts'
import type { ClaimSource } from '../../../ports/key-value/claim.ts'
import type { KeyRange } from '../../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../../core/block-context.ts'
import {
  encodePosition,
  kindOf,
  PRIORITY_MAX,
  partRange,
  rankOf,
  rowKey,
  type StoredJob,
} from '../job-rows.ts'
import { hasLimits } from '../keys/control-rows.ts'
import { readLimits } from '../keys/key-limits.ts'
import type { ClaimerOptions } from './claimer-options.ts'
import { JobRecovery, sweepWhileRenewed } from './job-recovery.ts'
import { JobScanner, type ScanResult } from './job-scanner.ts'

/**
 * Maximum number of rows that a scan for due jobs reads. A few are enough, because the scan only has to detect whether
 * there is a backlog.
 */
const SCAN_ROWS_MAX = 16

/** A range of rows to claim from. The claimer adds the destination prefix, `into`. */
export type Source = Omit<ClaimSource, 'into'> & { readonly kind: 'job' | 'next' }

/** The rows that a scan has found and that have not been claimed yet. */
export interface Found {
  readonly jobs: readonly StoredJob[]
  readonly turns: readonly StoredJob[]
  readonly isFull: boolean
  /** The first job that has not failed, if it is to go before the retries that are ahead of it. */
  readonly untried: StoredJob | undefined
}

/** What a worker knows of its queue. In a `backlog` it claims without a scan, and a new job overtakes none if it is `empty`. */
export type QueueState = 'backlog' | 'empty' | 'unknown'

export interface Scan {
  readonly state: QueueState
  /** Undefined if there is nothing to claim. */
  readonly found: Found | undefined
  /** The delayed jobs that the scan did not reach. */
  readonly distant: KeyRange | undefined
  /** Whether a key waits for its rate limit, or perhaps for its batch to fill. */
  readonly isRateLimited: boolean
  /** The delay until the first row that is not due yet. */
  readonly dueInMs: number
  readonly rescanInMs: number
}

/** Reads a queue for one worker: its jobs, the turns of its keys, and the claims of dead workers. */
export class QueueScans {
  /**
   * Whether this worker has seen that the queue uses job keys. While it is false, claims skip the rows used for per-key
   * scheduling.
   */
  hasKeys = false
  /** Whether the last scan found stored `perKey` limits. Always false without `scansLimits`. */
  hasStoredLimits = false
  readonly recovery: JobRecovery
  readonly #context: BlockContext
  readonly #dependencies: ClaimerOptions
  readonly #jobs: JobScanner
  readonly #untried: JobScanner
  readonly #turns: JobScanner

  constructor(dependencies: ClaimerOptions) {
    const { context, queue, where } = dependencies
    this.#context = context
    this.#dependencies = dependencies
    this.recovery = new JobRecovery(context, dependencies.session, { queue, where })
    sweepWhileRenewed(context, dependencies.session, { queue, where })
    this.#jobs = new JobScanner(context, queue, 'job')
    this.#untried = new JobScanner(context, queue, 'job', { skipsRetries: true })
    this.#turns = new JobScanner(context, queue, 'next')
  }

  get isFullScanDue(): boolean {
    return this.#jobs.isFullScanDue
  }

  async scan(free: number): Promise<Scan> {
    const { onMalformed } = this.#dependencies
    const limit = Math.min(free + 1, SCAN_ROWS_MAX)
    const [jobs, [turns, hasNotices]] = await Promise.all([this.#jobs.scan(limit), this.#scanKeys(limit)])
    const malformed = [...jobs.malformed, ...(turns?.malformed ?? [])]
    if (malformed.length > 0) await onMalformed(malformed)
    const found = {
      jobs: jobs.claimable,
      turns: turns?.claimable ?? [],
      isFull: jobs.isFull || turns?.isFull === true,
      untried: await this.#findUntried(),
    }
    const hasWork = found.jobs.length + found.turns.length > 0 || hasNotices
    const { batches, perKey } = this.#dependencies
    // A scan ends at the first turn that is not due, so that of a delayed job may hide one that waits for a rate limit.
    const gateMs = typeof perKey === 'object' && perKey.perSecond ? 1_000 / Math.min(1, perKey.perSecond) : 0
    const isRateLimited =
      turns !== undefined &&
      (turns.isGated === true || turns.rescanInMs <= (batches?.waitMs ?? 0) || turns.dueInMs <= gateMs)
    return {
      state: found.isFull ? 'backlog' : hasWork ? 'unknown' : 'empty',
      found: hasWork ? found : undefined,
      distant: jobs.distant,
      isRateLimited,
      dueInMs: Math.min(jobs.dueInMs, turns?.dueInMs ?? Number.POSITIVE_INFINITY),
      rescanInMs: Math.max(1, Math.min(jobs.rescanInMs, turns?.rescanInMs ?? Number.POSITIVE_INFINITY)),
    }
  }

  async #findUntried(): Promise<StoredJob | undefined> {
    const { retryShare } = this.#dependencies
    if (!retryShare?.isExceeded) return undefined
    const [first] = (await this.#untried.scan(1)).claimable
    if (first === undefined) retryShare.reset()
    return first
  }

  async #scanKeys(limit: number): Promise<readonly [ScanResult | undefined, hasNotices: boolean]> {
    const { queue, scansLimits } = this.#dependencies
    const hasRow = async (from: Uint8Array, to: Uint8Array | undefined): Promise<boolean> => {
      const options = { limit: 1, pageSize: 1, valueBytesMax: 0 }
      for await (const _ of this.#context.store.range({ from, to }, options)) return true
      return false
    }
    // The limits sort just before the notices and turns, so a queue without keys pays nothing for this check.
    this.hasKeys ||= await hasRow(rowKey(queue, scansLimits ? 'limits' : 'new'), partRange(queue, 'next').to)
    if (!this.hasKeys) return [undefined, false]
    const [turns, hasNotices, limits] = await Promise.all([
      this.#turns.scan(limit),
      hasRow(rowKey(queue, 'new'), partRange(queue, 'new').to),
      scansLimits ? readLimits(this.#context, queue) : {},
    ])
    this.hasStoredLimits = hasLimits(limits)
    return [turns, hasNotices]
  }

  /**
   * Returns the key ranges that the next claim takes its rows from, in queue order. `turnsFirst` says whether, within a
   * priority, jobs with a key go before those without.
   */
  sources(
    scanned: Found | undefined,
    { turnsFirst, hasBacklog }: { readonly turnsFirst: boolean; readonly hasBacklog: boolean },
  ): Source[] {
    const { queue } = this.#dependencies
    const nowMs = Math.floor(this.#context.runtime.clock.wallMs())
    const kinds = !this.hasKeys
      ? (['job'] as const)
      : turnsFirst
        ? (['next', 'job'] as const)
        : (['job', 'next'] as const)
    const found = { job: scanned?.jobs ?? [], next: scanned?.turns ?? [] }
    const known = new Set([
      ...this.#jobs.priorities,
      ...this.#turns.priorities,
      ...found.job.map((job) => job.priority),
    ])
    const sources: Source[] = []
    const add = (kind: Source['kind'], from: Uint8Array, to: string): void =>
      void sources.push({ kind, prefix: rowKey(queue, kind), from, to: utf8(to) })
    // During a backlog, also claim from the priorities that no scan has seen, whatever the due time of their jobs. The
    // claimer requeues those that are not due.
    const addUnknown = (highest: number, above: number): void => {
      if (highest <= above || !hasBacklog) return
      for (const kind of kinds) add(kind, utf8(rankOf(highest)), rankOf(above))
    }
    let highest = PRIORITY_MAX
    for (const priority of [...known].sort((left, right) => right - left)) {
      if (known.size <= SCAN_ROWS_MAX / 2) addUnknown(highest, priority)
      highest = priority - 1
      for (const kind of kinds) {
        const head = (kind === 'job' ? this.#jobs : this.#turns).headOf(priority)
        const end = encodePosition({ id: '', priority, dueAt: nowMs + 1 })
        const from = head.subarray(rowKey(queue, kind).length)
        const untried = kind === 'job' ? scanned?.untried : undefined
        const isRotated =
          untried?.priority === priority && untried.dueAt <= nowMs && compareBytes(head, untried.key) < 0
        if (isRotated) add(kind, utf8(encodePosition(untried)), end)
        add(kind, from, isRotated ? encodePosition(untried) : end)
        // Add a single-row range for each scanned row that the range above does not cover. For example, a job added
        // without a delay is due even if clock skew puts its timestamp in the future.
        for (const row of found[kind]) {
          if (row.priority !== priority || row.dueAt <= nowMs) continue
          const suffix = row.key.subarray(rowKey(queue, kind).length)
          add(kind, suffix, `${text(suffix)}\0`)
        }
      }
    }
    return sources
  }

  /** After a claim that began at an untried job, the retries before it are still waiting. */
  noticeClaimed(keys: readonly Uint8Array[], scanned: Found | undefined): void {
    const rankEnd = rowKey(this.#dependencies.queue, 'next', rankOf(0)).length
    for (const [at, key] of keys.entries()) {
      // Only the last row of each kind and priority matters.
      if (haveSameStart(key, keys[at + 1], rankEnd)) continue
      if (kindOf(key) === 'next') this.#turns.noticeClaimed(key)
      else if (scanned?.untried === undefined) this.#jobs.noticeClaimed(key)
    }
  }

  noticeWritten(key: Uint8Array): void {
    this.hasKeys ||= kindOf(key) !== 'job'
    for (const scanner of [this.#jobs, this.#untried, this.#turns]) scanner.noticeWritten(key)
  }

  /** With `withinMs`, it only brings forward what would be due within that time, because slow scans must stay rare. */
  requestFullCheck(withinMs = Number.POSITIVE_INFINITY): void {
    if (this.recovery.sweepInMs <= withinMs) this.recovery.requestSweep()
    this.requestFullScans(withinMs)
  }

  requestFullScans(withinMs = Number.POSITIVE_INFINITY): void {
    for (const scanner of [this.#jobs, this.#turns])
      if (scanner.fullScanInMs <= withinMs) scanner.requestFullScan()
  }
}

function haveSameStart(key: Uint8Array, other: Uint8Array | undefined, length: number): boolean {
  for (let at = 0; at < length; at++) if (key[at] !== other?.[at]) return false
  return true
}
