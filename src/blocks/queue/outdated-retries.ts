import { text } from '../../foundation/bytes.ts'
import { getMany } from '../../ports/key-value/get-many.ts'
import type { Comparison, Operation } from '../../ports/key-value/key-value-store.ts'
import { errorText } from '../core/error-text.ts'
import { logOf } from '../core/monitor.ts'
import { withoutRepeats } from '../core/rows/commit-size.ts'
import { debounceKey, readDebounced } from './debounce.ts'
import { findJob } from './find-job.ts'
import { withdraw } from './job-moves.ts'
import { completionOperations, supersededOutcome } from './job-outcome.ts'
import {
  decodeJobOrError,
  type JobMetadata,
  kindOf,
  type QueueRef,
  rowKey,
  type StoredJob,
} from './job-rows.ts'
import { rememberedAdd, replacement } from './unique-keys.ts'

// A retry is outdated once its unique key or debounce key has a later add. See "Adds that meet a retry" in DESIGN.md.

/** Whether the job's latest attempt has failed, and it has such a key. A snooze is no failure. */
export const mayBeOutdated = ({ failedAt, uniqueKey, debounce }: JobMetadata): boolean =>
  failedAt !== undefined && (uniqueKey ?? debounce) !== undefined

/**
 * Replaces a retry whose handler has not started, if it is outdated. Returns true if the job has left its row, for that or any
 * other reason, so it is safe to repeat after an error.
 */
export async function replaceIfOutdated(ref: QueueRef, job: StoredJob): Promise<boolean> {
  const { context, queue } = ref
  const { debounce, uniqueKey } = job
  const key = debounce ? debounceKey(queue, debounce.key, 'next') : rowKey(queue, 'unique', uniqueKey)
  const jobRow: Comparison = { key: job.key, version: job.version }
  for (;;) {
    const [later, own] = await getMany(context.store, [key, job.key])
    if (own!.version !== job.version) return true
    if (later!.value === undefined) return false
    const laterRow: Comparison = { key, version: later!.version }
    const add = debounce ? undefined : rememberedAdd(laterRow, later!.value)
    const operations = debounce
      ? await withdrawal(ref, job, text(later!.value))
      : add && replacement(ref, job, add)
    if (operations === undefined) return false
    if ((await context.store.commit({ comparisons: [jobRow, laterRow], operations })).committed) return true
  }
}

/** Like `replaceIfOutdated`, for a job that may be in any state. */
export async function replaceIfWaiting(ref: QueueRef, id: string): Promise<boolean> {
  const { live } = await findJob(ref.context, ref.queue, id)
  if (live === undefined || kindOf(live.key) === 'run') return false
  const job = decodeJobOrError(live)
  return !(job instanceof Error) && mayBeOutdated(job) && (await replaceIfOutdated(ref, job))
}

/** Looks for an add that arrived during the attempt whose failure has just been stored. It never rejects. */
export async function replaceAfterFailure(ref: QueueRef, job: JobMetadata): Promise<void> {
  if (!mayBeOutdated(job)) return
  try {
    await replaceIfWaiting(ref, job.id)
  } catch (err) {
    const where = `queue ${ref.queue}`
    logOf(ref.context).warn(
      { event: 'later-add-delayed', where, job: job.id, err },
      `${where}: if the key of job ${job.id} has a later add, that may wait for the job's next retry: ${errorText(err)}`,
    )
  }
}

/** The writes that end a debounced job in favour of the next one with its key. `job` comes from `readDebounced`. */
export const supersession = (ref: QueueRef, job: StoredJob, nextId: string): Operation[] =>
  completionOperations(ref, { ...job, hasProgress: true }, supersededOutcome(nextId))

/** Like `supersession`, but also deletes the turn of a delayed job. */
async function withdrawal(ref: QueueRef, stored: StoredJob, nextId: string): Promise<Operation[]> {
  const { context, queue } = ref
  const { job } = await readDebounced(context, queue, stored)
  return withoutRepeats([
    ...supersession(ref, { ...job, slot: undefined }, nextId),
    ...withdraw(context.runtime, queue, job),
  ])
}
