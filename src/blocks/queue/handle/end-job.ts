import { utf8 } from '../../../foundation/bytes.ts'
import type { CallOptions, Comparison, Operation } from '../../../ports/key-value/key-value-store.ts'
import { readDebounced } from '../debounce.ts'
import { withdraw, withoutRepeats } from '../job-moves.ts'
import { cancelledMessage, cancelledOutcome, completionOperations, expiredOutcome } from '../job-outcome.ts'
import { isExpired, rowKey } from '../job-rows.ts'
import { attemptName } from '../running-jobs.ts'
import type { JobRows } from './find-job.ts'
import { decodeLive, type QueueReader } from './job-state.ts'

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
  /**
   * The session of the worker that is running the job, if any. Undefined for a debounced job that a worker has claimed
   * only to postpone it.
   */
  readonly runsIn: string | undefined
}

/**
 * Builds the commit that cancels a job that has not ended. For a running job it deletes the `run` row, so that the
 * handler's later writes under its claim are rejected.
 */
export async function cancellationOf(
  { context, queue, keepMs }: Omit<QueueReader<unknown>, 'read'>,
  { live, checkpoint }: Pick<JobRows, 'live'> & Partial<JobRows>,
  reason: string,
  options?: CallOptions,
): Promise<Ending> {
  const { runtime } = context
  const { job: stored, session } = decodeLive(live!)
  const debounced = stored.debounce && (await readDebounced(context, queue, stored, options))
  const job = { ...(debounced?.job ?? stored), progress: checkpoint?.value }
  const hasExpired = isExpired(job, runtime.clock.wallMs())
  // The handler may store progress between our read and this cancellation, so the progress row is deleted even if the
  // read did not find it.
  const hasProgress = job.hasProgress || job.isLost || session !== undefined
  const outcome = hasExpired ? expiredOutcome() : cancelledOutcome(reason)
  // Pass `slot: undefined`, because `withdraw` below frees the job's per-key concurrency slot.
  const operations = completionOperations(
    { runtime, queue, keepMs: keepMs || (job.keepMs ?? keepMs) },
    { ...job, hasProgress, slot: undefined },
    outcome,
  )
  operations.push(...withdraw(runtime, queue, job))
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
  const isClaimed = session !== undefined && debounced?.job.debounce?.isStarted !== false
  return {
    comparisons,
    operations: withoutRepeats(operations),
    isExpired: hasExpired,
    runsIn: isClaimed ? session : undefined,
  }
}
