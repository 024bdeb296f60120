import { logOf } from '../../core/monitor.ts'
import { type DebouncedJob, postponedUntil, readDebounced, startDebounced } from '../debounce.ts'
import { postpone } from '../job-moves.ts'
import { completionOperations, expiredOutcome } from '../job-outcome.ts'
import {
  describeJob,
  isExpired,
  logFieldsOf,
  mayHaveProgress,
  type QueueRef,
  rowKey,
  type StoredJob,
} from '../job-rows.ts'
import { mayBeOutdated, replaceIfOutdated, replaceIfWaiting, supersession } from '../outdated-retries.ts'
import type { ClaimedJob } from './claim-writer.ts'
import type { Completion } from './job-completer.ts'
import type { Requeue } from './job-recovery.ts'

/**
 * A job that was chosen in time still starts if its claim takes this long. In an overloaded queue, the first job is always
 * about to expire.
 */
const CLAIM_DELAY_MS_MAX = 1_000

export const mayBeDismissed = ({ debounce, expiresAt }: StoredJob): boolean =>
  debounce !== undefined || expiresAt !== undefined

/**
 * Returns the writes for a due job that must not start, because it has expired, or a debounce postpones or replaces it. Workers ask
 * before they charge any limit.
 */
export async function dismissalOf(ref: QueueRef, job: StoredJob): Promise<Requeue | undefined> {
  const { context, queue } = ref
  const { runtime } = context
  if (isExpired(job, runtime.clock.wallMs())) return { row: job, ...expiryOf(ref, job) }
  if (job.debounce === undefined) return undefined
  let debounced = await readDebounced(context, queue, job)
  if (mayBeOutdated(job) && debounced.nextId !== undefined)
    return { row: job, operations: supersession(ref, debounced.job, debounced.nextId) }
  if (await replacePredecessor(ref, debounced)) debounced = await readDebounced(context, queue, job)
  const dueAt = postponedUntil(context, debounced)
  return dueAt === undefined ? undefined : { row: job, operations: postpone(runtime, queue, job, dueAt) }
}

/** Ends the previous job of a debounce key if it waits for a retry, and returns whether it has. */
const replacePredecessor = async (
  ref: QueueRef,
  { predecessorId }: DebouncedJob<StoredJob>,
): Promise<boolean> => predecessorId !== undefined && (await replaceIfWaiting(ref, predecessorId))

/** Like `startDebounced`, but does not wait for a predecessor's retries. */
async function startLatest(ref: QueueRef, job: ClaimedJob): Promise<ClaimedJob | number | undefined> {
  const { context, queue } = ref
  const started = await startDebounced(context, queue, job)
  if (typeof started !== 'number') return started
  const isFreed = await replacePredecessor(ref, await readDebounced(context, queue, job))
  return isFreed ? startDebounced(context, queue, job) : started
}

export function expiryOf(ref: QueueRef, job: StoredJob): Completion {
  const where = `queue ${ref.queue}`
  const message = `${where}: ${describeJob(job)} expired before its first attempt`
  return {
    operations: completionOperations(ref, job, expiredOutcome()),
    report: () => logOf(ref.context).warn({ event: 'job-expired', where, ...logFieldsOf(job) }, message),
  }
}

/**
 * Whether a claimed job needs `prepareJob` before it runs: it is debounced, can expire, may be outdated, or may have stored progress.
 */
export const needsPreparation = (job: ClaimedJob): boolean =>
  mayBeDismissed(job) || mayBeOutdated(job) || mayHaveProgress(job)

/**
 * Applies expiry and debouncing to a claimed job, and reads its progress. Returns the job to pass to the handler. If
 * the handler must not run, returns the writes to store instead; if the claim is lost, or a later add has replaced the job, returns undefined. It is safe to
 * retry after any error.
 */
export async function prepareJob(
  ref: QueueRef,
  found: ClaimedJob,
): Promise<ClaimedJob | Completion | undefined> {
  const { context, queue } = ref
  const unstarted = { ...found, begun: found.begun - 1 }
  if (isExpired(unstarted, context.runtime.clock.wallMs() - CLAIM_DELAY_MS_MAX))
    return expiryOf(ref, unstarted)
  if (mayBeOutdated(found) && (await replaceIfOutdated(ref, unstarted))) return undefined
  const started = found.debounce === undefined ? found : await startLatest(ref, found)
  if (started === undefined) return undefined
  if (typeof started === 'number') return { operations: postpone(context.runtime, queue, unstarted, started) }
  if (!mayHaveProgress(found)) return started
  return { ...started, progress: (await context.store.get(rowKey(queue, 'checkpoint', found.id))).value }
}
