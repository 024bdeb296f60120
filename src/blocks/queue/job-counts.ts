import { utf8 } from '../../foundation/bytes.ts'
import type { KeyValueStore, ReadOptions, StoredRow } from '../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../core/block-context.ts'
import { readDueTimes } from './debounce.ts'
import {
  isDue,
  isExpired,
  kindOf,
  PEEK_BYTES,
  partRange,
  peekJob,
  positionOf,
  rowKey,
  withoutLabel,
} from './job-rows.ts'

export interface JobCounts {
  /** Jobs that are due and not running, including those held back by a per-key concurrency or rate limit. */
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
  const tally = new JobTally({ store, runtime }, queue, { ...options, limit })
  const isWhole = limit === undefined && bytesMax === Number.POSITIVE_INFINITY
  if (isWhole) await tallyUnfinished(store, queue, tally, options)
  for (const kind of isWhole ? (['dead'] as const) : COUNTED_KINDS) {
    const valueBytesMax = kind === 'dead' ? 0 : PEEK_BYTES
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
  const all = { from: rowKey(queue, 'group'), to: partRange(queue, 'run').to }
  for await (const row of store.range(all, { ...options, valueBytesMax: PEEK_BYTES })) {
    const kind = kindOf(row.key)
    if (kind === 'run' || kind === 'group' || kind === 'job') await tally.add(row)
  }
}

/** Accumulates the counts of one queue. Expired jobs are left out. */
export class JobTally {
  readonly counts = { waiting: 0, delayed: 0, running: 0, failed: 0, oldestWaitMs: 0 }
  readonly #store: KeyValueStore
  readonly #nowMs: number
  readonly #options: ReadOptions | undefined
  /** Caches whether each session still exists. */
  readonly #isAliveBySession = new Map<string, boolean>()
  readonly #queue: string
  readonly #limit: number | undefined
  #dueTimes: ReturnType<typeof readDueTimes> | undefined

  /** `limit` is the number of jobs after which the caller stops. */
  constructor(
    { store, runtime }: BlockContext,
    queue: string,
    { limit, ...options }: ReadOptions & Pick<ScanLimits, 'limit'>,
  ) {
    this.#store = store
    this.#nowMs = runtime.clock.wallMs()
    this.#options = options
    this.#queue = queue
    this.#limit = limit
  }

  /**
   * Adds one row to the counts, and returns false if it is neither a job nor a dead letter. The row's kind must be in
   * `COUNTED_KINDS`. Its value may be truncated to `PEEK_BYTES`.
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
    const job = peekJob(row.value)
    let debouncedTo = 0
    if (job.debounce !== undefined && position !== undefined) {
      this.#dueTimes ??= readDueTimes(this.#store, this.#queue, { ...this.#options, limit: this.#limit })
      debouncedTo = (await this.#dueTimes)(position.id, job.debounce)
    }
    // A debounced job that is claimed may still be postponed, so it is running only once its data is final.
    const hasStarted = kind === 'run' && debouncedTo === 0 && !job.isRecovering
    if (hasStarted && (await this.#isAlive(withoutLabel(row).holder.session))) {
      counts.running++
      return true
    }
    if (kind !== 'run' && isExpired(job, this.#nowMs)) return false
    const dueAt = Math.max(position?.dueAt ?? this.#nowMs, debouncedTo)
    if (!isDue({ ...job, dueAt }, this.#nowMs)) counts.delayed++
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
