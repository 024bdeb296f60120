import { compareBytes, concatBytes, text, utf8 } from '../../../foundation/bytes.ts'
import { type ErrorDetails, errorDetails } from '../../../foundation/error-details.ts'
import type { Operation, RangeOptions, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { errorText } from '../../core/error-text.ts'
import { withJobSettings } from '../../core/job-settings.ts'
import { reportTrouble } from '../../core/monitor.ts'
import type { OnTrouble } from '../../core/trouble.ts'
import { debounceKey } from '../debounce.ts'
import { historyOf, recordName } from '../history/record-rows.ts'
import { type CallbackOwner, ownerOf } from '../job-callback.ts'
import { displacedId, identityOf } from '../job-id.ts'
import { completionOperations, failureOf } from '../job-outcome.ts'
import {
  DATA_BYTES_MAX,
  decodeMetadata,
  type JobMetadata,
  type MalformedRow,
  partRange,
  type QueueRef,
  rowKey,
  runsOf,
  type StoredJob,
} from '../job-rows.ts'

/** Maximum number of dead letters read per page. A page also ends when it reaches `PAGE_BYTES`. */
const PAGE_ROWS = 256
const PAGE_BYTES = 4_000_000
/**
 * The size of the first page of dead letters. It is small, and later pages double, because many callers stop after a
 * few.
 */
const FIRST_PAGE_ROWS = 4

export interface DeadLetterMetadata extends JobMetadata {
  readonly failedAt: number
  readonly priority: number
  /** The name of the job's record in the history. */
  readonly record?: string | undefined
  /** The run whose `steps.jobs` added the job, unless the job is replayable. Earlier releases do not record it. */
  readonly sagaRun?: CallbackOwner | undefined
}

type FailedJob = JobMetadata & Pick<StoredJob, 'priority' | 'data' | 'ending'>

export function deadLetterOf(
  ref: QueueRef,
  job: FailedJob,
  failedAt: number,
  details: ErrorDetails,
): Operation[] {
  const { id, addedAt, begun, isOnce = false, errors = ['', ''], priority, group, failures, keepMs } = job
  const { queue } = ref
  const ttlMs = letterTtlMs(ref, job)
  const metadata: DeadLetterMetadata = {
    id,
    addedAt,
    begun,
    isOnce,
    errors,
    failedAt,
    priority,
    details,
    group,
    failures,
    keepMs,
    trace: job.trace,
    identity: identityOf(job),
    addedIn: job.addedIn,
    debounce: job.debounce && { key: job.debounce.key, latestAt: 0 },
    uncounted: runsOf(job) - begun || undefined,
    uniqueKey: job.uniqueKey,
    keepFailedMs: ttlMs,
    scheduledFor: job.scheduledFor,
    callback: job.callback,
    isReplayable: job.isReplayable,
    ...(job.ending && {
      history: historyOf(ref, job),
      startedAt: job.startedAt,
      record: recordName('failed', job.ending, id),
    }),
    ...(job.callback && !job.isReplayable && { sagaRun: ownerOf(job.callback) }),
  }
  const letter = putLetter(queue, withJobSettings(metadata, job), job.data, failedAt)
  if (job.debounce === undefined) return [letter]
  return [letter, { kind: 'put', key: debounceKey(queue, job.debounce.key, 'dead'), value: utf8(id), ttlMs }]
}

/** The `keepFailedMs` that applies to a job, as a time to live. A process without that option follows the job's producer. */
export function letterTtlMs({ keepFailedMs }: QueueRef, job: JobMetadata): number | undefined {
  const keepMs = keepFailedMs ?? job.keepFailedMs
  return keepMs === undefined ? undefined : toTtlMs(keepMs)
}

const toTtlMs = (durationMs: number): number =>
  Math.min(Math.max(Math.ceil(durationMs), limits.ttlMsMin), limits.ttlMsMax)

function putLetter(queue: string, metadata: DeadLetterMetadata, data: Uint8Array, nowMs: number): Operation {
  const { id, failedAt, keepFailedMs } = metadata
  return {
    kind: 'put',
    key: rowKey(queue, 'dead', id),
    value: concatBytes([utf8(`${JSON.stringify(metadata)}\n`), data]),
    ttlMs: keepFailedMs === undefined ? undefined : toTtlMs(failedAt - nowMs + keepFailedMs),
  }
}

/** Makes room for the dead letter of a claimed job, by renaming that of an earlier job with its idempotency key. */
export async function displaceDeadLetter(
  { store, runtime }: BlockContext,
  queue: string,
  job: StoredJob,
): Promise<void> {
  const key = rowKey(queue, 'dead', job.id)
  const { value, version } = await store.get(key)
  if (value === undefined) return
  const letter = { key, version }
  const { metadata, data } = decodeLetter({ ...letter, value })
  // If this is refused, the dead letter is gone, or the job can no longer write its own.
  await store.commit({
    comparisons: [letter, { key: job.key, version: job.version }],
    operations: [
      { kind: 'delete', key },
      putLetter(queue, { ...metadata, id: displacedId(job.id, letter) }, data, runtime.clock.wallMs()),
    ],
  })
}

/** Moves rows that cannot be decoded as jobs to the dead letters, each with the whole row as its data. */
export async function deadLetterMalformed(
  ref: QueueRef,
  rows: readonly MalformedRow[],
  onTrouble?: OnTrouble,
): Promise<void> {
  const { context, queue } = ref
  for (const { row, error } of rows) {
    const nowMs = Math.ceil(context.runtime.clock.wallMs())
    const id = text(row.key).split('\0').at(-1)!
    const [message, details] = [errorText(error), errorDetails(error, { omitsStacks: true })]
    const data = row.value.subarray(0, DATA_BYTES_MAX)
    const job = { id, addedAt: nowMs, begun: 0, errors: [message, message] as const, priority: 0, data }
    const operations = [
      ...completionOperations(
        { ...ref, history: undefined },
        { key: row.key, id, priority: 0 },
        failureOf(message, details),
      ),
      ...deadLetterOf(ref, job, nowMs, details),
    ]
    const comparisons = [{ key: row.key, version: row.version }]
    if (!(await context.store.commit({ comparisons, operations })).committed) continue
    const summary = 'a malformed row was dead-lettered'
    reportTrouble(context, onTrouble, { kind: 'dead-letter', where: `queue ${queue}`, error, summary })
  }
}

/**
 * Yields the dead-letter rows in pages. Each page is fully read before it is yielded, so no snapshot stays open while
 * the caller works. The scan moves only forward, and its end key is fixed at the start. It therefore terminates even
 * while jobs keep failing, and does not revisit a replayed job that fails again.
 */
export async function* pagesOf(
  { store }: BlockContext,
  queue: string,
  {
    after,
    limit = Number.POSITIVE_INFINITY,
  }: { readonly after?: string | undefined; readonly limit?: number | undefined },
  options: RangeOptions,
): AsyncGenerator<readonly StoredRow[]> {
  const all = partRange(queue, 'dead')
  let from = after === undefined ? all.from : successorOf(rowKey(queue, 'dead', after))
  let to = from
  for await (const { key } of store.range(all, { ...options, reverse: true, limit: 1, valueBytesMax: 0 }))
    to = successorOf(key)
  let left = limit
  for (
    let rows = FIRST_PAGE_ROWS;
    left > 0 && compareBytes(from, to) < 0;
    rows = Math.min(2 * rows, PAGE_ROWS)
  ) {
    const page: StoredRow[] = []
    let sizeBytes = 0
    for await (const row of store.range({ from, to }, { ...options, limit: Math.min(left, rows) })) {
      page.push(row)
      sizeBytes += row.value.length
      if (sizeBytes >= PAGE_BYTES) break
    }
    if (page.length === 0) return
    from = successorOf(page.at(-1)!.key)
    left -= page.length
    yield page
  }
}

const successorOf = (key: Uint8Array): Uint8Array => concatBytes([key, Uint8Array.of(0)])

export function decodeLetter(row: StoredRow): {
  readonly metadata: DeadLetterMetadata
  readonly data: Uint8Array
} {
  try {
    return decodeMetadata<DeadLetterMetadata>(row)
  } catch (error) {
    // A malformed row is listed with this error, so that it can be discarded and does not hide the others.
    const id = text(row.key).split('\0').at(-1)!
    const errors = [errorText(error), errorText(error)] as const
    return { metadata: { id, addedAt: 0, begun: 0, failedAt: 0, priority: 0, errors }, data: row.value }
  }
}
