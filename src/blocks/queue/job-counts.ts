import { utf8 } from '../../foundation/bytes.ts'
import type {
  KeyRange,
  KeyValueStore,
  RangeOptions,
  ReadOptions,
  StoredRow,
} from '../../ports/key-value/key-value-store.ts'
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
  readonly limit?: number
  readonly bytesMax?: number
}

/** Counts the jobs of a queue. With `limits`, it counts only the first ones. */
export async function countJobs(
  { store, runtime }: BlockContext,
  queue: string,
  options?: ReadOptions,
  limits: ScanLimits = {},
): Promise<JobCounts> {
  const tally = new JobTally(store, runtime.clock.wallMs(), options)
  for (const kind of COUNTED_KINDS) {
    const valueBytesMax = kind === 'run' ? LABEL_BYTES_MAX : 0
    for await (const row of scanWithin(store, partRange(queue, kind), { ...options, valueBytesMax }, limits))
      await tally.add(row)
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

  /** `row` is of a counted kind. Of its value, only the label is needed. */
  async add(row: StoredRow): Promise<void> {
    const { counts } = this
    const kind = kindOf(row.key)
    if (kind === 'dead') return void counts.failed++
    const position = positionOf(row.key)
    // The state and the slots of a key are not jobs. Any other malformed row waits for a worker, which dead-letters it.
    if (position === undefined && kind === 'group') return
    const dueAt = position?.dueAt ?? this.#nowMs
    if (kind === 'run' && (await this.#isAlive(withoutLabel(row).holder.session))) counts.running++
    else if (dueAt > this.#nowMs) counts.delayed++
    else {
      counts.waiting++
      counts.oldestWaitMs = Math.max(counts.oldestWaitMs, this.#nowMs - dueAt)
    }
  }

  async #isAlive(session: string): Promise<boolean> {
    const known = this.#isAliveBySession.get(session)
    if (known !== undefined) return known
    const { exists } = await this.#store.get(utf8(session), this.#options)
    this.#isAliveBySession.set(session, exists)
    return exists
  }
}

async function* scanWithin(
  store: KeyValueStore,
  range: KeyRange,
  options: RangeOptions,
  { limit, bytesMax = Number.POSITIVE_INFINITY }: ScanLimits,
): AsyncGenerator<StoredRow> {
  let sizeBytes = 0
  for await (const row of store.range(range, { ...options, limit })) {
    yield row
    sizeBytes += row.value.length
    if (sizeBytes > bytesMax) return
  }
}
