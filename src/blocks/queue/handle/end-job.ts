import { utf8 } from '../../../foundation/bytes.ts'
import type { CallOptions, Comparison, Operation } from '../../../ports/key-value/key-value-store.ts'
import { DEFAULT_GRACE_MS } from '../../core/handler-run.ts'
import { withoutRepeats } from '../../core/rows/commit-size.ts'
import { markAborted } from '../aborted-handlers.ts'
import { readDebounced } from '../debounce.ts'
import type { JobRows } from '../find-job.ts'
import { withdraw } from '../job-moves.ts'
import { cancelledMessage, cancelledOutcome, completionOperations, expiredOutcome } from '../job-outcome.ts'
import {
  attemptName,
  isExpired,
  mayHaveProgress,
  type QueueRef,
  rowKey,
  runsOf,
  withoutLabel,
} from '../job-rows.ts'
import { allowPage } from '../pages/write-pages.ts'
import { decodeLease, REMOTE_WORKER } from '../remote-lease.ts'
import { decodeLive, startOfAttempt } from './job-state.ts'

/**
 * The TTL of the row that notifies a worker that its job was cancelled. It is long enough for a worker that reconnects
 * before its lease ends to still find the row.
 */
const CANCEL_NOTICE_TTL_MS = 5 * 60_000

/** A commit, or part of one, that ends a job from outside its worker. */
export interface Ending {
  readonly comparisons: readonly Comparison[]
  readonly operations: readonly Operation[]
  /** Whether the job ends as expired instead of cancelled, because it had already expired. */
  readonly isExpired: boolean
  /** Whether a live worker is running the job. False for a claimed job that waits, or may still be postponed. */
  readonly isRunning: boolean
}

interface Cancelled extends Pick<JobRows, 'live'>, Partial<Omit<JobRows, 'live'>> {
  /** Whether the job seems to wait ahead in its worker. If that is wrong, the worker corrects the outcome. */
  readonly waitsAhead?: boolean
}

/**
 * Builds the commit that cancels a job that has not ended. For a running job it deletes the `run` row, so that the
 * handler's later writes under its claim are rejected.
 */
export async function cancellationOf(
  ref: QueueRef,
  { live, checkpoint, waitsAhead }: Cancelled,
  reason: string,
  options?: CallOptions,
): Promise<Ending> {
  const { context, queue } = ref
  const { runtime } = context
  const { job: stored, session } = decodeLive(live!)
  const debounced = stored.debounce && (await readDebounced(context, queue, stored, options))
  const job = { ...(debounced?.job ?? stored), progress: checkpoint?.value }
  // A claimed job that still waits for its turn or its quota has not started this attempt.
  const isWaiting = job.isRecovering || waitsAhead
  if (session !== undefined && isWaiting) job.begun--
  const isClaimed = session !== undefined && debounced?.job.debounce?.isStarted !== false
  const lease = isClaimed ? (await context.store.get(utf8(session), options)).value : undefined
  if (lease !== undefined && !isWaiting) job.startedAt = startOfAttempt(live!, lease)
  const hasExpired = isExpired(job, runtime.clock.wallMs())
  // The handler may store progress between our read and this cancellation, so the progress row is deleted even if the
  // read did not find it.
  const hasProgress = mayHaveProgress(job) || session !== undefined
  const outcome = hasExpired ? expiredOutcome() : cancelledOutcome(reason)
  // Pass `slot: undefined`, because `withdraw` below frees the job's per-key concurrency slot.
  const operations = completionOperations(ref, { ...job, hasProgress, slot: undefined }, outcome)
  operations.push(...withdraw(runtime, queue, job))
  if (job.isOnce && !hasExpired) operations.push({ kind: 'delete', key: rowKey(queue, 'used', job.id) })
  if (session !== undefined) {
    const key = rowKey(queue, 'cancel', attemptName(job.id, job.version))
    operations.push({
      kind: 'put',
      key,
      value: utf8(cancelledMessage(job.id, reason)),
      ttlMs: CANCEL_NOTICE_TTL_MS,
    })
  }
  const comparisons: Comparison[] = [{ key: job.key, version: job.version }]
  if (debounced !== undefined) comparisons.push(debounced.running, debounced.next)
  if (lease !== undefined) {
    // A remote worker learns of the cancellation only at its next heartbeat.
    const noticeMs = withoutLabel(live!).holder.worker === REMOTE_WORKER ? decodeLease(lease).leaseMs : 0
    operations.push(...markAborted(queue, { ...job, session: session! }, DEFAULT_GRACE_MS + noticeMs))
  }
  const distinct = withoutRepeats(operations)
  return {
    comparisons,
    // After an attempt, a remote worker may ask for the job's own row, and a purge may have saved keys to delete.
    operations: runsOf(job) === 0 ? allowPage(queue, job, distinct) : distinct,
    isExpired: hasExpired,
    isRunning: lease !== undefined && !isWaiting,
  }
}
