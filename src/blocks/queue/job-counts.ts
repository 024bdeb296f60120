import { prefixEnd, text, utf8 } from '../../foundation/bytes.ts'
import type { CountedRange, CountResult, RowCount, RowFilter } from '../../ports/key-value/count.ts'
import { countRange, countRows } from '../../ports/key-value/count-rows.ts'
import type { ReadOptions, StoredRow } from '../../ports/key-value/key-value-store.ts'
import { RANGES_MAX } from '../../ports/key-value/validate-row-count.ts'
import type { BlockContext } from '../core/block-context.ts'
import { SurplusClaims } from './ahead-claims.ts'
import { readDueTimes } from './debounce.ts'
import {
  isDue,
  isExpired,
  kindOf,
  PEEK_BYTES,
  PRIORITY_MAX,
  partRange,
  peekJob,
  positionOf,
  rankOf,
  rowKey,
  withoutLabel,
} from './job-rows.ts'
import { readPausedHashes } from './keys/control-rows.ts'
import { groupKey, hashOf, Section } from './keys/group-rows.ts'
import type { CountingStore } from './read-queues.ts'
import type { RowKind } from './row-kind.ts'

type CountingContext = Pick<BlockContext, 'runtime'> & { readonly store: CountingStore }

export interface JobCounts {
  /** Jobs that are due and not running, including those held back by a per-key concurrency or rate limit. */
  readonly waiting: number
  /** Jobs that are not due yet, including those that wait for a retry. */
  readonly delayed: number
  /** The delayed jobs that have had a failed attempt. */
  readonly retrying: number
  readonly running: number
  /** The number of dead letters. */
  readonly failed: number
  /** How long the oldest waiting job has been due. The jobs of paused keys are left out. */
  readonly oldestWaitMs: number
  readonly isPaused: boolean
}

const TIME_DIGITS = 12
const ANY_HASH = hashOf('')
/** The rows of this filter are classified by the client. */
const LISTED: RowFilter = { listedBytes: PEEK_BYTES }

export async function countJobs(
  context: CountingContext,
  queue: string,
  options?: ReadOptions,
): Promise<JobCounts> {
  const [{ isPaused, oldestWaitMs, ...jobs }, failed] = await Promise.all([
    countUnfinished(context, queue, options),
    countDeadLetters(context.store, queue, options),
  ])
  return { ...jobs, failed, oldestWaitMs, isPaused }
}

export const countDeadLetters = (
  store: CountingStore,
  queue: string,
  options?: ReadOptions,
): Promise<number> => countRange(store, partRange(queue, 'dead'), options)

/**
 * Counts the unfinished jobs in one snapshot, so that each counts once. The store counts those whose own row decides
 * their state. It returns the others: claimed jobs depend on their session, and due debounced jobs on their latest add.
 */
export async function countUnfinished(
  { store, runtime }: CountingContext,
  queue: string,
  options?: ReadOptions,
): Promise<Omit<JobCounts, 'failed'>> {
  const nowMs = runtime.clock.wallMs()
  const range = (kind: RowKind, ...filters: RowFilter[]): CountedRange => {
    const { from, to } = partRange(queue, kind)
    return { from, to: to!, filters }
  }
  const sectionAt = groupKey(queue, ANY_HASH).length
  const rankAt = rowKey(queue, 'job').length
  const isNotJob: RowFilter = { key: [{ at: sectionAt, length: 1, to: Section.retriesWithSlot }] }
  const isMalformed = { ...LISTED, key: [{ at: rankAt, length: 2, from: rankOf(-PRIORITY_MAX - 1) }] }
  const ofKeys = range('group', isNotJob, ...stateFilters(sectionAt + 2, nowMs))
  const [keyed, halt, plain, claimed] = await countRows(
    store,
    [
      ofKeys,
      range('halt', {}),
      range('job', isMalformed, ...stateFilters(rankAt, nowMs)),
      range('run', LISTED),
    ],
    options,
  )
  const hasKeyed = keyed!.some(({ minimum, rows }) => minimum !== undefined || rows.length > 0)
  const paused = hasKeyed ? await readPausedHashes(store, queue, options) : []
  const tally = new JobTally(store, queue, { nowMs, paused: new Set(paused) }, options)
  for (const [, , , waiting, , untried, retrying] of [keyed!, plain!])
    tally.addCounted(waiting!, untried!, retrying!)
  const waits = paused.length === 0 ? [keyed!] : await countBetween(store, queue, paused, ofKeys, options)
  for (const [, , , waiting] of [plain!, ...waits]) tally.addOldest(waiting!)
  for (const { rows } of [...keyed!, ...plain!, ...claimed!]) for (const row of rows) await tally.add(row)
  return { ...tally.counts, isPaused: halt![0]!.count > 0 }
}

/** Counts `range` again without the rows of the keys whose hashes are `skipped`. */
async function countBetween(
  store: CountingStore,
  queue: string,
  skipped: readonly string[],
  range: CountedRange,
  options: ReadOptions | undefined,
): Promise<CountResult> {
  const filters = range.filters.map(({ listedBytes: _, ...filter }) => filter)
  const starts = [range.from, ...skipped.map((hash) => prefixEnd(groupKey(queue, hash))!)]
  const ends = [...skipped.map((hash) => groupKey(queue, hash)), range.to]
  const gaps = starts.map((from, at) => ({ from, to: ends[at]!, filters }))
  const counts: CountResult[number][] = []
  while (gaps.length > 0) counts.push(...(await countRows(store, gaps.splice(0, RANGES_MAX), options)))
  return counts
}

/** Restates `isExpired` and `isDue` for the store. `positionAt` is the offset of the queue position in the keys. */
function stateFilters(positionAt: number, nowMs: number): RowFilter[] {
  const dueAt = { at: positionAt + `${rankOf(0)}\0`.length, length: TIME_DIGITS }
  const futureMs = Math.floor(nowMs) + 1
  const future = futureMs.toString(16).padStart(TIME_DIGITS, '0')
  const isPast = { ...dueAt, from: '0', to: future }
  const expired = {
    header: [
      { after: '"expiresAt":', to: Math.ceil(nowMs) },
      { after: '"begun":', to: 1 },
    ],
  }
  const debounced = { ...LISTED, key: [isPast], header: [{ after: '"debounce":' }] }
  const waiting = { key: [isPast], minimumOf: dueAt }
  const addedByFastClock = { ...LISTED, header: [{ after: '"addedAt":', from: futureMs }] }
  const delayed = { key: [{ ...dueAt, from: future, to: 'g' }] }
  // The errors of a failed job may make its header too long for a condition, so such jobs are the remainder.
  const untried = { ...delayed, header: [{ after: '"begun":', to: 1 }] }
  return [expired, debounced, waiting, addedByFastClock, untried, delayed, LISTED]
}

/** Accumulates the counts of one queue. Expired jobs are left out. */
class JobTally {
  readonly counts = { waiting: 0, delayed: 0, retrying: 0, running: 0, oldestWaitMs: 0 }
  readonly #store: CountingStore
  readonly #queue: string
  readonly #nowMs: number
  /** The hashes of the paused keys. */
  readonly #paused: ReadonlySet<string>
  readonly #options: ReadOptions | undefined
  /** Caches whether each session still exists. */
  readonly #isAliveBySession = new Map<string, boolean>()
  readonly #surplus = new SurplusClaims()
  #dueTimes: ReturnType<typeof readDueTimes> | undefined

  constructor(
    store: CountingStore,
    queue: string,
    { nowMs, paused }: { readonly nowMs: number; readonly paused: ReadonlySet<string> },
    options: ReadOptions | undefined,
  ) {
    this.#store = store
    this.#queue = queue
    this.#nowMs = nowMs
    this.#paused = paused
    this.#options = options
  }

  addCounted(waiting: RowCount, untried: RowCount, retrying: RowCount): void {
    this.counts.waiting += waiting.count
    this.counts.delayed += untried.count + retrying.count
    this.counts.retrying += retrying.count
  }

  addOldest({ minimum }: RowCount): void {
    if (minimum !== undefined) this.#addWait(Number.parseInt(text(minimum), 16))
  }

  /** Adds a `group`, `job` or `run` row, whose value may be truncated to `PEEK_BYTES`. */
  async add(row: StoredRow): Promise<void> {
    const { counts } = this
    const kind = kindOf(row.key)
    const position = positionOf(row.key)
    // A `group` row without a queue position is not a job. A row of any other kind without a position is malformed, and
    // counts as a job until a worker dead-letters it.
    if (position === undefined && kind === 'group') return
    const job = peekJob(row.value)
    let debouncedTo: number | undefined
    if (job.debounce !== undefined && position !== undefined) {
      this.#dueTimes ??= readDueTimes(this.#store, this.#queue, this.#options)
      debouncedTo = (await this.#dueTimes)(position.id, job.debounce)
    }
    const holder = kind === 'run' ? withoutLabel(row).holder : undefined
    const hasSlot = holder !== undefined && !this.#surplus.includes(holder)
    // A debounced job that is claimed may still be postponed, so it is running only once its data is final.
    if (hasSlot && debouncedTo === undefined && !job.isRecovering && (await this.#isAlive(holder.session))) {
      counts.running++
      return
    }
    if (kind !== 'run' && isExpired(job, this.#nowMs)) return
    const dueAt = Math.max(position?.dueAt ?? this.#nowMs, debouncedTo ?? 0)
    if (isDue({ ...job, dueAt }, this.#nowMs)) {
      counts.waiting++
      if (kind !== 'group' || !this.#paused.has(text(row.key).split('\0')[3]!)) this.#addWait(dueAt)
      return
    }
    counts.delayed++
    if (job.begun > 0) counts.retrying++
  }

  #addWait(dueAt: number): void {
    this.counts.oldestWaitMs = Math.max(this.counts.oldestWaitMs, this.#nowMs - dueAt)
  }

  async #isAlive(session: string): Promise<boolean> {
    const known = this.#isAliveBySession.get(session)
    if (known !== undefined) return known
    const { exists } = await this.#store.get(utf8(session), this.#options)
    this.#isAliveBySession.set(session, exists)
    return exists
  }
}
