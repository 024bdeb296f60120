import { equalBytes, text } from '../../../foundation/bytes.ts'
import {
  bulkCancellationsOf,
  type CancellationTemplate,
  JOB_TEXT,
  TIME_DIGITS,
  TRACE_FIELD,
} from '../../../ports/key-value/bulk-cancellation.ts'
import type { CallOptions, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { readPage } from '../../core/rows/read-pages.ts'
import { decodeJobOrError, jobKey, partRange, type QueueRef, rowKey } from '../job-rows.ts'
import { isPageablePut } from '../pages/write-pages.ts'
import { cancellationOf } from './end-job.ts'

/** The rows at the start of each step, from which its templates are made. */
const SAMPLE = { limit: 16, valueBytesMax: 1_024 } as const
/** Other commits wait for one step. */
const JOBS_PER_STEP = 2_000

/**
 * Has the store cancel the waiting jobs that resemble each other, and returns their number. The caller cancels the rest.
 * The store only repeats what `cancellationOf` does to a sample, so it needs no rule of its own.
 */
export async function clearInBulk(target: QueueRef, reason: string, options?: CallOptions): Promise<number> {
  const { context, queue } = target
  const store = bulkCancellationsOf(context.store)
  if (store.cancelInBulk === undefined) return 0
  const idOffset = jobKey(queue, { id: '', priority: 0, dueAt: 0 }).length
  const outcomePrefix = rowKey(queue, 'end')
  let total = 0
  for (let range = partRange(queue, 'job'); ;) {
    const sample = await readPage(context.store, range, { ...options, ...SAMPLE })
    const found = await Promise.all(sample.map((row) => templateOf(target, row, reason, options)))
    const templates = [
      ...new Map(found.filter((each) => each !== undefined).map((each) => [each.metadata, each])).values(),
    ]
    if (templates.length === 0) return total
    const request = { range, limit: JOBS_PER_STEP, idOffset, outcomePrefix, templates }
    const { count, lastKey } = await store.cancelInBulk(request, options)
    total += count
    if (lastKey === undefined) return total
    range = { ...range, from: Uint8Array.of(...lastKey, 0) }
  }
}

/** Undefined if cancelling the job does more than replace its row by an outcome. `row` may lack the end of its data. */
async function templateOf(
  target: QueueRef,
  row: StoredRow,
  reason: string,
  options?: CallOptions,
): Promise<CancellationTemplate | undefined> {
  const job = decodeJobOrError(row)
  if (job instanceof Error || job.debounce !== undefined) return undefined
  const time = String(job.addedAt)
  const line = text(row.value.subarray(0, row.value.indexOf(0x0a)))
  const rest = after(`${JOB_TEXT.beforeId}${job.id}${JOB_TEXT.beforeTime}${time}`, line)
  if (rest === undefined || time.length !== TIME_DIGITS) return undefined
  const metadata = withoutTrace(rest)
  const [, put, ...others] = (await cancellationOf(target, { live: row }, reason, options)).operations
  if (put === undefined) return { metadata }
  if (others.length > 0 || put.kind !== 'put' || !equalBytes(put.key, rowKey(target.queue, 'end', job.id)))
    return undefined
  const outcome = after(`${JOB_TEXT.outcomeStart}${time}`, text(put.value))
  if (outcome === undefined) return undefined
  return { metadata, outcome: { rest: outcome, ttlMs: put.ttlMs!, isPageable: isPageablePut(put) } }
}

const after = (start: string, whole: string): string | undefined =>
  whole.startsWith(start) ? whole.slice(start.length) : undefined

function withoutTrace(metadata: string): string {
  const at = metadata.indexOf(TRACE_FIELD.start)
  return at === -1 ? metadata : metadata.slice(0, at) + metadata.slice(at + TRACE_FIELD.length)
}
