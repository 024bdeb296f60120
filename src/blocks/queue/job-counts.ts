import { utf8 } from '../../foundation/bytes.ts'
import type {
  KeyRange,
  KeyValueStore,
  ReadOptions,
  StoredRow,
} from '../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../core/block-context.ts'
import { decodeJobOrError, partRange, rowKey } from './job-rows.ts'

export interface JobCounts {
  /** That could begin now. */
  readonly waiting: number
  /** That are to begin later, those among them that failed and are tried again. */
  readonly delayed: number
  readonly running: number
  /** Dead letters. */
  readonly failed: number
  /** For how long the oldest of those that wait could have begun. */
  readonly oldestWaitMs: number
  readonly isPaused: boolean
}

/** How much is read of the jobs, and of the dead letters. */
interface Part {
  readonly limit?: number
  readonly bytesMax?: number
}

/** Of all jobs, or of the first `part` of them. */
export async function countJobs(
  { store, runtime }: BlockContext,
  queue: string,
  options?: ReadOptions,
  part: Part = {},
): Promise<JobCounts> {
  const tally = new JobTally(store, runtime.clock.wallMs(), options)
  for await (const row of firstOf(store, partRange(queue, 'job'), options, part)) await tally.addJob(row)
  for await (const _ of firstOf(store, partRange(queue, 'dead'), options, part)) tally.addDead()
  return { ...tally.counts, isPaused: (await store.get(rowKey(queue, 'halt'), options)).exists }
}

/** Counts the jobs of one queue as they are at one moment. */
export class JobTally {
  readonly counts = { waiting: 0, delayed: 0, running: 0, failed: 0, oldestWaitMs: 0 }
  readonly #store: KeyValueStore
  readonly #nowMs: number
  readonly #options: ReadOptions | undefined
  /** Whether the process that works is still there, by its session. */
  readonly #living = new Map<string, boolean>()

  constructor(store: KeyValueStore, nowMs: number, options: ReadOptions | undefined) {
    this.#store = store
    this.#nowMs = nowMs
    this.#options = options
  }

  async addJob(row: StoredRow): Promise<void> {
    const { counts } = this
    const job = decodeJobOrError(row)
    // A malformed row waits for a worker, which dead-letters it.
    const { by, dueAt } = job instanceof Error ? { by: undefined, dueAt: this.#nowMs } : job
    if (by !== undefined && (await this.#lives(by.session))) counts.running++
    else if (dueAt > this.#nowMs) counts.delayed++
    else {
      counts.waiting++
      counts.oldestWaitMs = Math.max(counts.oldestWaitMs, this.#nowMs - dueAt)
    }
  }

  addDead(): void {
    this.counts.failed++
  }

  async #lives(session: string): Promise<boolean> {
    const known = this.#living.get(session)
    if (known !== undefined) return known
    const { exists } = await this.#store.get(utf8(session), this.#options)
    this.#living.set(session, exists)
    return exists
  }
}

async function* firstOf(
  store: KeyValueStore,
  range: KeyRange,
  options: ReadOptions | undefined,
  { limit, bytesMax = Number.POSITIVE_INFINITY }: Part,
): AsyncGenerator<StoredRow> {
  let sizeBytes = 0
  for await (const row of store.range(range, { ...options, limit })) {
    yield row
    sizeBytes += row.value.length
    if (sizeBytes > bytesMax) return
  }
}
