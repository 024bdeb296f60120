import { text, utf8 } from '../../foundation/bytes.ts'
import type { KeyValueStore, ReadOptions, StoredRow } from '../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../core/block-context.ts'
import { kindOf, LABEL_BYTES_MAX, partRange, positionOf, rowKey, withoutLabel } from './job-rows.ts'

export interface JobCounts {
  /** Jobs that are due and not claimed, including those held back by a per-key concurrency or rate limit. */
  readonly waiting: number
  /** Jobs that are not due yet, including those that wait for a retry. */
  readonly delayed: number
  readonly running: number
  /** The number of dead letters. */
  readonly failed: number
  /** How long the oldest waiting job has been due. */
  readonly oldestWaitMs: number
  readonly isPaused: boolean
}

/** The kinds of rows that are counted. */
export const COUNTED_KINDS = ['dead', 'group', 'job', 'run'] as const

/** Limits for counting jobs. They apply separately to each kind of row that is scanned. */
interface ScanLimits {
  /** Maximum number of jobs or dead letters. */
  readonly limit?: number
  readonly bytesMax?: number
}

/**
 * Returns how many rows to scan to count `jobs` jobs. Jobs with a key (`group` rows) need more, because each key also
 * has a row for its state and one for each concurrency slot.
 */
export const rowsFor = (kind: string, jobs: number): number => (kind === 'group' ? 3 * jobs : jobs)

/**
 * Counts the jobs of a queue. With `limit` or `bytesMax`, counting stops early and does not use a single snapshot, so a
 * job that changes state meanwhile may be missed or counted twice.
 */
export async function countJobs(
  { store, runtime }: BlockContext,
  queue: string,
  options?: ReadOptions,
  { limit, bytesMax = Number.POSITIVE_INFINITY }: ScanLimits = {},
): Promise<JobCounts> {
  const tally = new JobTally(store, runtime.clock.wallMs(), options)
  const isWhole = limit === undefined && bytesMax === Number.POSITIVE_INFINITY
  if (isWhole) await tallyUnfinished(store, queue, tally, options)
  for (const kind of isWhole ? (['dead'] as const) : COUNTED_KINDS) {
    const valueBytesMax = kind === 'run' ? LABEL_BYTES_MAX : 0
    const rowsMax = limit === undefined ? undefined : rowsFor(kind, limit)
    let [jobs, sizeBytes] = [0, 0]
    for await (const row of store.range(partRange(queue, kind), {
      ...options,
      valueBytesMax,
      limit: rowsMax,
    })) {
      if (await tally.add(row)) jobs++
      sizeBytes += row.value.length
      if (jobs === limit || sizeBytes > bytesMax) break
    }
  }
  return { ...tally.counts, isPaused: (await store.get(rowKey(queue, 'halt'), options)).exists }
}

/** Reads the unfinished jobs from one snapshot, so that each counts once. */
async function tallyUnfinished(
  store: KeyValueStore,
  queue: string,
  tally: JobTally,
  options: ReadOptions | undefined,
): Promise<void> {
  const running = partRange(queue, 'run')
  const claims = new Map<string, StoredRow>()
  const all = { from: rowKey(queue, 'group'), to: running.to }
  for await (const row of store.range(all, { ...options, valueBytesMax: 0 })) {
    const kind = kindOf(row.key)
    if (kind === 'run') claims.set(text(row.key), row)
    else if (kind === 'group' || kind === 'job') await tally.add(row)
  }
  if (claims.size === 0) return
  // Read which worker holds each claimed job, because a dead worker's job does not count as running. A claim that has
  // disappeared since the first scan can no longer be checked, and counts as running.
  for await (const row of store.range(running, { ...options, valueBytesMax: LABEL_BYTES_MAX }))
    if (claims.delete(text(row.key))) await tally.add(row)
  tally.counts.running += claims.size
}

/** Accumulates the counts of one queue. `nowMs` decides which jobs are due. */
export class JobTally {
  readonly counts = { waiting: 0, delayed: 0, running: 0, failed: 0, oldestWaitMs: 0 }
  readonly #store: KeyValueStore
  readonly #nowMs: number
  readonly #options: ReadOptions | undefined
  /** Caches whether each session still exists. */
  readonly #isAliveBySession = new Map<string, boolean>()

  constructor(store: KeyValueStore, nowMs: number, options: ReadOptions | undefined) {
    this.#store = store
    this.#nowMs = nowMs
    this.#options = options
  }

  /**
   * Adds one row to the counts, and returns false if it is neither a job nor a dead letter. The row's kind must be in
   * `COUNTED_KINDS`. Its value may be truncated, because only the leading label that names the claiming worker is read.
   */
  async add(row: StoredRow): Promise<boolean> {
    const { counts } = this
    const kind = kindOf(row.key)
    if (kind === 'dead') {
      counts.failed++
      return true
    }
    const position = positionOf(row.key)
    // A `group` row without a queue position is not a job: it holds a job key's state or concurrency slot. A row of any
    // other kind without a position is malformed, and counts as a job until a worker dead-letters it.
    if (position === undefined && kind === 'group') return false
    const dueAt = position?.dueAt ?? this.#nowMs
    if (kind === 'run' && (await this.#isAlive(withoutLabel(row).holder.session))) counts.running++
    else if (dueAt > this.#nowMs) counts.delayed++
    else {
      counts.waiting++
      counts.oldestWaitMs = Math.max(counts.oldestWaitMs, this.#nowMs - dueAt)
    }
    return true
  }

  async #isAlive(session: string): Promise<boolean> {
    const known = this.#isAliveBySession.get(session)
    if (known !== undefined) return known
    const { exists } = await this.#store.get(utf8(session), this.#options)
    this.#isAliveBySession.set(session, exists)
    return exists
  }
}
