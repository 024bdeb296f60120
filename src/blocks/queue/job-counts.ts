import { utf8 } from '../../foundation/bytes.ts'
import type { KeyValueStore, ReadOptions, StoredRow } from '../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../core/block-context.ts'
import { kindOf, LABEL_BYTES_MAX, partRange, positionOf, rowKey, withoutLabel } from './job-rows.ts'

export interface JobCounts {
  /** Jobs that are due and not claimed, including those that wait for the limits of their key. */
  readonly waiting: number
  /** Jobs that are not due yet, including those that wait for a retry. */
  readonly delayed: number
  readonly running: number
  /** Dead letters. */
  readonly failed: number
  /** How long the oldest waiting job has been due. */
  readonly oldestWaitMs: number
  readonly isPaused: boolean
}

/** The kinds of rows that are counted. */
export const COUNTED_KINDS = ['dead', 'group', 'job', 'run'] as const

/** Limits that apply separately to the scan of each kind. */
interface ScanLimits {
  /** Maximum number of jobs or dead letters. */
  readonly limit?: number
  readonly bytesMax?: number
}

/** How many rows a scan for `jobs` jobs may read. Beside its jobs, a key has a row for its state and one for each slot. */
export const rowsFor = (kind: string, jobs: number): number => (kind === 'group' ? 3 * jobs : jobs)

/** Counts the jobs of a queue. With limits, it counts only the first ones. */
export async function countJobs(
  { store, runtime }: BlockContext,
  queue: string,
  options?: ReadOptions,
  { limit, bytesMax = Number.POSITIVE_INFINITY }: ScanLimits = {},
): Promise<JobCounts> {
  const tally = new JobTally(store, runtime.clock.wallMs(), options)
  for (const kind of COUNTED_KINDS) {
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

  /** `row` is of a counted kind. Of its value, only the label is needed. Returns whether it is a job or a dead letter. */
  async add(row: StoredRow): Promise<boolean> {
    const { counts } = this
    const kind = kindOf(row.key)
    if (kind === 'dead') {
      counts.failed++
      return true
    }
    const position = positionOf(row.key)
    // The state and the slots of a key are not jobs. Any other malformed row waits for a worker, which dead-letters it.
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
