import { logOf } from '../../core/monitor.ts'
import { postponedUntil, readDebounced, startDebounced } from '../debounce.ts'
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
 * Returns the writes for a due job that must not start, because it has expired or a debounce postpones it. Workers ask
 * before they charge any limit.
 */
export async function dismissalOf(ref: QueueRef, job: StoredJob): Promise<Requeue | undefined> {
  const { context, queue } = ref
  const { runtime } = context
  if (isExpired(job, runtime.clock.wallMs())) return { row: job, ...expiryOf(ref, job) }
  const dueAt = job.debounce && postponedUntil(context, await readDebounced(context, queue, job))
  return dueAt === undefined ? undefined : { row: job, operations: postpone(runtime, queue, job, dueAt) }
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
 * Whether a claimed job needs `prepareJob` before it runs: it is debounced, can expire, or may have stored progress.
 */
export const needsPreparation = (job: ClaimedJob): boolean => mayBeDismissed(job) || mayHaveProgress(job)

/**
 * Applies expiry and debouncing to a claimed job, and reads its progress. Returns the job to pass to the handler. If
 * the handler must not run, returns the writes to store instead; if the claim is lost, returns undefined. It is safe to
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
  const started = found.debounce === undefined ? found : await startDebounced(context, queue, found)
  if (started === undefined) return undefined
  if (typeof started === 'number') return { operations: postpone(context.runtime, queue, unstarted, started) }
  if (!mayHaveProgress(found)) return started
  return { ...started, progress: (await context.store.get(rowKey(queue, 'checkpoint', found.id))).value }
}
