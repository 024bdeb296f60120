import { concatBytes, text, utf8 } from '../../foundation/bytes.ts'
import { checkNames, type Names } from '../../foundation/check-names.ts'
import { getMany } from '../../ports/key-value/get-many.ts'
import type {
  CallOptions,
  Comparison,
  KeyValueStore,
  Operation,
  ReadOptions,
  Stored,
} from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { absent } from '../../ports/key-value/version.ts'
import type { AdmittedKind } from '../core/admission/admit.ts'
import { expectRecheck } from '../core/await-idle.ts'
import type { BlockContext } from '../core/block-context.ts'
import { combineInCallOrder, inCallOrder } from '../core/call-order.ts'
import { checkDelay } from '../core/failure-policy.ts'
import { findJob } from './find-job.ts'
import { type JobContent, partRange, rowKey, type StoredJob } from './job-rows.ts'
import { checkKey, storedKey } from './keys/long-keys.ts'

/** A longer debounce key is stored as its hash. */
const STORED_KEY_CHARACTERS_MAX = 256
/** The first line of a debounce row is a time or a generated job id. */
const LINE_BYTES_MAX = 40
const DEFAULT_MAX_FACTOR = 10
/** How often adds may make the start of a job conflict, before it starts in two commits. */
const START_CONFLICTS_MAX = 3
/**
 * Bounds on the interval at which a debounced job checks whether the previous job with its debounce key has ended.
 * Between these bounds, the interval is a tenth of the time that the job has waited so far.
 */
const PREDECESSOR_POLL_MS = { min: 250, max: 30_000 } as const

/** Merges a burst of `queue.add` calls into one job. After the last call, a job always starts with that call's data, and an earlier job that has failed is not retried. */
export interface Debounce {
  /** Adds with the same key are merged, and their jobs never run at the same time. */
  readonly key: string
  /** The job starts once no `add` with this debounce key has happened for this long. */
  readonly delayMs: number
  /**
   * The job starts at most this long after the first `add` (default 10 times `delayMs`). Setting it equal to `delayMs`
   * throttles instead of debouncing.
   */
  readonly delayMsMax?: number | undefined
}

const debounceNames: Names<Debounce> = { key: true, delayMs: true, delayMsMax: true }

/** Validates the option, and returns a copy with its default filled in. */
export function checkDebounce(debounce: Debounce): Debounce & { readonly delayMsMax: number } {
  checkNames('debounce', debounce, debounceNames, { maxWait: { meant: 'delayMsMax' } })
  const { key, delayMs, delayMsMax = DEFAULT_MAX_FACTOR * delayMs } = debounce
  checkKey(key, 'debounce.key')
  checkDelay('debounce.delayMs', delayMs)
  checkDelay('debounce.delayMsMax', delayMsMax)
  if (delayMsMax < delayMs)
    refuseArgument(`debounce.delayMsMax is ${delayMsMax}`, `use at least delayMs, which is ${delayMs}`)
  return { key: storedKey(key, STORED_KEY_CHARACTERS_MAX), delayMs, delayMsMax }
}

/**
 * The rows of a debounce key:
 * - `data`: the due time and the data of the latest add. Every add overwrites it.
 * - `next`: the id of the job that has not started. An add creates a job only if this row is absent.
 * - `run`: the id of the job that has started, and then also its data.
 * - `dead`: the id of a dead letter, until a job with newer data starts.
 * - `aborted`: a mark of `aborted-handlers.ts`, which holds back the next job.
 */
export const debounceKey = (
  queue: string,
  key: string,
  row: 'data' | 'next' | 'run' | 'dead' | 'aborted',
): Uint8Array => rowKey(queue, 'debounce', `${row}\0${key}`)

/** The mark of one aborted attempt. Without `token`, it is the prefix of all marks of the debounce key. */
export const abortedKey = (queue: string, key: string, token: number | '' = ''): Uint8Array =>
  debounceKey(queue, `${key}\0\0${token}`, 'aborted')

async function hasMark(store: KeyValueStore, prefix: Uint8Array, options?: CallOptions): Promise<boolean> {
  for await (const _ of store.range(prefixRange(prefix), { ...options, limit: 1 })) return true
  return false
}

const withLine = (line: string | number, data: Uint8Array = utf8('')): Uint8Array =>
  concatBytes([utf8(`${line}\n`), data])

/** Records the job that has started, with its final data. */
export const putStarted = (
  queue: string,
  key: string,
  { id, data }: Pick<JobContent, 'id' | 'data'>,
): Operation => ({
  kind: 'put',
  key: debounceKey(queue, key, 'run'),
  value: withLine(id, data),
})

function splitLine({
  value,
}: Pick<Stored, 'value'>): { readonly line: string; readonly data: Uint8Array } | undefined {
  const end = value?.indexOf(0x0a)
  return value && { line: text(value.subarray(0, end)), data: value.subarray(end! + 1) }
}

/**
 * Builds the writes of a debounced `add`. `always` stores the latest data, and is applied unconditionally. `create`
 * registers a new job, and must be applied only if the condition `unused` holds: no job with this debounce key is
 * waiting.
 */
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

const debouncedAdds = (queue: string): AdmittedKind => ({
  name: `debounced adds to the queue ${queue}`,
  advice: 'use fewer debounce keys',
  requests: 3,
})

interface DebouncedAdd {
  readonly id: string
  readonly operations: readonly Operation[]
  readonly unused: Comparison
  readonly always: Operation
  readonly stored: JobContent
}

/**
 * Performs a debounced `add`: merges it into the waiting job of its debounce key, or creates a job if there is none.
 * Returns the id of that job.
 *
 * The adds of one process keep their order, so that a retry never overwrites later data. Those that wait share a commit,
 * which has the job of the first and the data of the last.
 */
export function addDebounced(
  context: BlockContext,
  queue: string,
  job: DebouncedAdd,
  given: CallOptions,
): Promise<string> {
  const { store } = context
  const { key } = job.unused
  const { key: name } = job.stored.debounce!
  const subject = `the debounce key ${JSON.stringify(name)} of the queue ${queue}`
  const add = { subject, kind: 'add', request: job, options: given, admittedAs: debouncedAdds(queue) }
  return combineInCallOrder<DebouncedAdd, string>(context, add, async (calls, options) => {
    const { value, version } = await store.get(key, options)
    // An add that was merged into a job that no longer exists, such as a malformed one, would never run.
    const merges =
      value !== undefined && (await findJob(context, queue, text(value), options)).live !== undefined
    if (value === undefined) await finishStart(store, queue, name, options)
    const adds = [...calls]
    if (adds.length === 0) return
    const first = adds[0]!.request
    const operations = [adds.at(-1)!.request.always, ...(merges ? [] : first.operations)]
    const { committed } = await store.commit({ comparisons: [{ key, version }], operations }, options)
    if (committed) for (const add of adds) add.resolve(merges ? text(value) : first.id)
  })
}

/** Resolves like `validating`, but after the earlier adds with this key, which a schema may take longer to validate. */
export function afterEarlierAdds<Data>(
  context: BlockContext,
  queue: string,
  { debounce, options }: { readonly debounce: Debounce; readonly options: CallOptions },
  validating: Promise<Data>,
): Promise<Data> {
  const subject = `the data of the debounce key ${JSON.stringify(String(debounce.key))} of the queue ${queue}`
  return inCallOrder(context, { subject, request: validating, options }, (data) => data)
}

/** Gives a job that is starting in two commits its data, before the add of its successor overwrites them. */
async function finishStart(
  store: KeyValueStore,
  queue: string,
  key: string,
  options: CallOptions,
): Promise<void> {
  const keys = (['run', 'data'] as const).map((row) => debounceKey(queue, key, row))
  const rows = await getMany(store, keys, options)
  const [started, latest] = rows.map(splitLine)
  if (started?.data.length !== 0 || latest === undefined) return
  const comparisons = [
    { key: keys[0]!, version: rows[0]!.version },
    { key: debounceKey(queue, key, 'next'), version: absent },
  ]
  const start = putStarted(queue, key, { id: started.line, data: latest.data })
  // After a conflict, nothing is left to do: the job has its data, has ended, or already has a successor.
  await store.commit({ comparisons, operations: [start, { kind: 'delete', key: keys[1]! }] }, options)
}

/** A debounced job as it stands now, with the latest data and due time. */
export interface DebouncedJob<Job> {
  readonly job: Job
  /** A commit condition that fails once any job with this debounce key starts or ends. */
  readonly running: Comparison
  /**
   * A commit condition that fails once any job with this debounce key is created, starts, or is cancelled while
   * waiting.
   */
  readonly next: Comparison
  readonly hasPredecessor: boolean
  /** The other job with this debounce key that has started, and has not ended. */
  readonly predecessorId: string | undefined
  /** The job with this debounce key that has not started. */
  readonly nextId: string | undefined
  /**
   * A commit condition that fails once another `add` replaces the data. Undefined if the job has started and its data
   * is final.
   */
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
  // Whether another job of this debounce key still needs the `data` row: the next job, or the previous one if it is
  // starting and has yet to read that row.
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
    hasPredecessor:
      !isStarted &&
      (started !== undefined || (await hasMark(store, abortedKey(queue, debounce.key), options))),
    predecessorId: isStarted ? undefined : started?.line,
    nextId: rows[2]!.value && text(rows[2]!.value),
    latest: hasFinalData ? undefined : { key: keys[0]!, version: rows[0]!.version },
  }
}

/**
 * Reads the debounce rows of a queue in one scan, without their data. Returns a function that gives the time to
 * which later adds have postponed a job, or undefined if the job has started.
 */
export async function readDueTimes(
  store: Pick<KeyValueStore, 'range'>,
  queue: string,
  options: ReadOptions | undefined,
): Promise<(id: string, debounce: NonNullable<JobContent['debounce']>) => number | undefined> {
  const lines = new Map<string, string | undefined>()
  for await (const row of store.range(partRange(queue, 'debounce'), {
    ...options,
    valueBytesMax: LINE_BYTES_MAX,
  }))
    if (row.value.includes(0x0a)) lines.set(text(row.key), splitLine(row)?.line)
  return (id, { key, latestAt }) => {
    const lineOf = (row: 'data' | 'run') => lines.get(text(debounceKey(queue, key, row)))
    return lineOf('run') === id ? undefined : Math.min(Number(lineOf('data') ?? 0), latestAt)
  }
}

/** Returns when to look at a debounced job again, or undefined if it may start now. */
export function postponedUntil(
  context: BlockContext,
  { job, hasPredecessor }: DebouncedJob<StoredJob>,
): number | undefined {
  const nowMs = context.runtime.clock.wallMs()
  const dueAt = job.debounce!.dueAt!
  if (dueAt > nowMs) return dueAt
  if (!hasPredecessor) return undefined
  const { min, max } = PREDECESSOR_POLL_MS
  const atMs = nowMs + Math.min(Math.max((nowMs - Math.max(dueAt, job.addedAt)) / 10, min), max)
  expectRecheck(context, atMs)
  return atMs
}

/**
 * Starts a claimed debounced job. From then on, an `add` with its debounce key creates a new job. Returns the job with
 * the latest data, the time to wait until if it cannot start yet, or undefined if the claim was lost. It is safe to
 * retry after any error.
 *
 * One commit takes the data and stops adds from merging into this job. A steady stream of adds would starve that commit,
 * so after a few conflicts the job first stops the merging, and only then reads the data.
 */
export async function startDebounced<Job extends StoredJob>(
  context: BlockContext,
  queue: string,
  claimed: Job,
): Promise<Job | number | undefined> {
  const { store } = context
  const keyOf = (row: 'next' | 'run' | 'dead'): Uint8Array => debounceKey(queue, claimed.debounce!.key, row)
  const claim = { key: claimed.key, version: claimed.version }
  for (let conflicts = 0; ; conflicts++) {
    const debounced = await readDebounced(context, queue, claimed)
    const { job, running, next, latest } = debounced
    if (latest === undefined) return job
    if (!job.debounce!.isStarted) {
      const dueAt = postponedUntil(context, debounced)
      if (dueAt !== undefined) return dueAt
      const operations: Operation[] = [
        { kind: 'delete', key: keyOf('next') },
        { kind: 'delete', key: keyOf('dead') },
      ]
      const comparisons = [claim, running]
      if (conflicts < START_CONFLICTS_MAX) {
        comparisons.push(latest)
        operations.push(putStarted(queue, job.debounce!.key, job), { kind: 'delete', key: latest.key })
      } else operations.push({ kind: 'put', key: keyOf('run'), value: withLine(job.id) })
      const result = await store.commit({ comparisons, operations })
      if (!result.committed && result.found[0] !== claim.version) return undefined
      continue
    }
    const operations: Operation[] = [putStarted(queue, job.debounce!.key, job)]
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
