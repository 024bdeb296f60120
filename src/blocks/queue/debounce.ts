import { concatBytes, text, utf8 } from '../../foundation/bytes.ts'
import { checkNames, type Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/described.ts'
import { getMany } from '../../ports/key-value/get-many.ts'
import type { CallOptions, Comparison, Operation, Stored } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { absent } from '../../ports/key-value/version.ts'
import type { BlockContext } from '../core/block-context.ts'
import { checkDelay } from '../core/failure-policy.ts'
import { findJob } from './handle/find-job.ts'
import { type JobContent, rowKey, type StoredJob } from './job-rows.ts'

const KEY_CHARACTERS_MAX = 256
const DEFAULT_MAX_FACTOR = 10
/** A job checks whether its predecessor has ended after a tenth of the time that it has waited, within these bounds. */
const PREDECESSOR_POLL_MS = { min: 250, max: 30_000 } as const

/** Merges a burst of adds into one job. After the last add, a job always starts with that add's data. */
export interface Debounce {
  /** Adds with the same key are merged, and their jobs never run at the same time. */
  readonly key: string
  /** The job starts once there was no add for this long. */
  readonly delayMs: number
  /** It starts at most this long after the first add (default 10 times `delayMs`). Equal values make a throttle. */
  readonly delayMsMax?: number | undefined
}

const debounceNames: Names<Debounce> = { key: true, delayMs: true, delayMsMax: true }

/** Validates the option, and returns a copy with its default filled in. */
export function checkDebounce(debounce: Debounce): Debounce & { readonly delayMsMax: number } {
  checkNames('debounce', debounce, debounceNames, { maxWait: { meant: 'delayMsMax' } })
  const { key, delayMs, delayMsMax = DEFAULT_MAX_FACTOR * delayMs } = debounce
  if (
    typeof key !== 'string' ||
    key === '' ||
    key.length > KEY_CHARACTERS_MAX ||
    !key.isWellFormed() ||
    key.includes('\0')
  )
    refuseArgument(
      `debounce.key is ${described(key)}`,
      `use a string of 1 to ${KEY_CHARACTERS_MAX} characters`,
    )
  checkDelay('debounce.delayMs', delayMs)
  checkDelay('debounce.delayMsMax', delayMsMax)
  if (delayMsMax < delayMs)
    refuseArgument(`debounce.delayMsMax is ${delayMsMax}`, `use at least delayMs, which is ${delayMs}`)
  return { key, delayMs, delayMsMax }
}

/**
 * The rows of a debounce key:
 * - `data`: the due time and the data of the latest add. Every add overwrites it.
 * - `next`: the id of the job that has not started. An add creates a job only if this row is absent.
 * - `run`: the id of the job that has started, and then also its data.
 */
export const debounceKey = (queue: string, key: string, row: 'data' | 'next' | 'run'): Uint8Array =>
  rowKey(queue, 'debounce', `${row}\0${key}`)

const withLine = (line: string | number, data: Uint8Array = utf8('')): Uint8Array =>
  concatBytes([utf8(`${line}\n`), data])

function splitLine({ value }: Stored): { readonly line: string; readonly data: Uint8Array } | undefined {
  const end = value?.indexOf(0x0a)
  return value && { line: text(value.subarray(0, end)), data: value.subarray(end! + 1) }
}

/** The writes of a debounced add: `always`, and `create` together with the job if `unused` holds. */
export function debounceWrites(
  queue: string,
  { id, dueAt, data }: JobContent,
  key: string,
): { readonly always: Operation; readonly create: Operation; readonly unused: Comparison } {
  const next = debounceKey(queue, key, 'next')
  return {
    always: { kind: 'put', key: debounceKey(queue, key, 'data'), value: withLine(dueAt, data) },
    create: { kind: 'put', key: next, value: utf8(id) },
    unused: { key: next, version: absent },
  }
}

/** Merges the add into the job that has not started, or else creates one. Returns the id of that job. */
export async function addDebounced(
  context: BlockContext,
  queue: string,
  job: {
    readonly id: string
    readonly operations: readonly Operation[]
    readonly unused: Comparison
    readonly always: Operation
  },
  options: CallOptions,
): Promise<string> {
  const { store } = context
  const { key } = job.unused
  for (;;) {
    const { value, version } = await store.get(key, options)
    // Check that the job still exists. A worker of an earlier release ends a job without deleting the `next` row, and
    // every later add would then be merged into a job that never runs.
    const merges =
      value !== undefined && (await findJob(context, queue, text(value), options)).live !== undefined
    const operations = merges ? [job.always] : [job.always, ...job.operations]
    const { committed } = await store.commit({ comparisons: [{ key, version }], operations }, options)
    if (committed) return merges ? text(value) : job.id
  }
}

/** A debounced job as it stands now, with the latest data and due time. */
export interface DebouncedJob<Job> {
  readonly job: Job
  /** Holds until a job of the debounce key starts or ends. */
  readonly running: Comparison
  /** Holds until a job of the debounce key is created, starts, or is cancelled before it has started. */
  readonly next: Comparison
  readonly hasPredecessor: boolean
  /** The `data` row, unless the job has its final data. */
  readonly latest: Comparison | undefined
}

export async function readDebounced<Job extends StoredJob>(
  { store }: Pick<BlockContext, 'store'>,
  queue: string,
  job: Job,
  options?: CallOptions,
): Promise<DebouncedJob<Job>> {
  const debounce = job.debounce!
  const keys = (['data', 'run', 'next'] as const).map((row) => debounceKey(queue, debounce.key, row))
  const rows = await getMany(store, keys, options)
  const [latest, started] = rows.slice(0, 2).map(splitLine)
  const isStarted = started?.line === job.id
  const hasFinalData = isStarted && started.data.length > 0
  // The `data` row is needed by a successor, and by a predecessor that is starting and has yet to read it.
  const sharesData = isStarted ? rows[2]!.exists : started?.data.length === 0
  return {
    job: {
      ...job,
      data: hasFinalData ? started.data : (latest?.data ?? job.data),
      debounce: {
        ...debounce,
        isStarted,
        ownsData: !hasFinalData && !sharesData,
        dueAt: isStarted ? 0 : Math.min(Number(latest?.line ?? 0), debounce.latestAt),
      },
    },
    running: { key: keys[1]!, version: rows[1]!.version },
    next: { key: keys[2]!, version: rows[2]!.version },
    hasPredecessor: started !== undefined && !isStarted,
    latest: hasFinalData ? undefined : { key: keys[0]!, version: rows[0]!.version },
  }
}

/**
 * Starts a claimed job: from now on, adds create a successor. Returns the job with the latest data, the time until which
 * it has to wait, or undefined if the claim was lost. It can be repeated after any error.
 *
 * The data is read only after the `next` row is deleted. Comparing it instead would never succeed under constant adds.
 */
export async function startDebounced<Job extends StoredJob>(
  context: BlockContext,
  queue: string,
  claimed: Job,
): Promise<Job | number | undefined> {
  const { store, runtime } = context
  const keyOf = (row: 'next' | 'run'): Uint8Array => debounceKey(queue, claimed.debounce!.key, row)
  const claim = { key: claimed.key, version: claimed.version }
  for (;;) {
    const { job, running, next, hasPredecessor, latest } = await readDebounced(context, queue, claimed)
    if (latest === undefined) return job
    if (!job.debounce!.isStarted) {
      const nowMs = runtime.clock.wallMs()
      const dueAt = job.debounce!.dueAt!
      if (dueAt > nowMs) return dueAt
      if (hasPredecessor) {
        const { min, max } = PREDECESSOR_POLL_MS
        return nowMs + Math.min(Math.max((nowMs - Math.max(dueAt, job.addedAt)) / 10, min), max)
      }
      const operations: Operation[] = [
        { kind: 'delete', key: keyOf('next') },
        { kind: 'put', key: keyOf('run'), value: withLine(job.id) },
      ]
      const result = await store.commit({ comparisons: [claim, running], operations })
      if (!result.committed && result.found[0] !== claim.version) return undefined
      continue
    }
    const operations: Operation[] = [{ kind: 'put', key: keyOf('run'), value: withLine(job.id, job.data) }]
    if (job.debounce!.ownsData) operations.push({ kind: 'delete', key: latest.key })
    const result = await store.commit({ comparisons: [claim, running, next], operations })
    if (result.committed) return { ...job, debounce: { ...job.debounce!, ownsData: false } }
    if (result.found[0] !== claim.version) return undefined
  }
}

/** The operations that free the debounce key when a job ends. The job comes from `readDebounced` or `startDebounced`. */
export function endDebounced(
  queue: string,
  { key, isStarted, ownsData }: NonNullable<JobContent['debounce']>,
): Operation[] {
  const rows = [isStarted ? 'run' : 'next', ...(ownsData ? (['data'] as const) : [])] as const
  return rows.map((row) => ({ kind: 'delete', key: debounceKey(queue, key, row) }))
}
