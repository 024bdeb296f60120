import { UNRESPONSIVE_CAUSES } from '../../core/claim/event-loop-watch.ts'
import type { FailurePolicy } from '../../core/failure-policy.ts'
import { crashesOf, type JobMetadata, wasLost, withAttempts } from '../job-rows.ts'

// Any worker may recover the jobs of a dead one, so recovery only counts the crash. The worker that claims the job next
// derives from its own limits whether that has used an attempt.

/** The number of a claimed job's attempt, without those of its latest crashes that the worker allows. */
function attemptOf(job: JobMetadata, { freeCrashes }: FailurePolicy<never>): number {
  const { begun, losses = 0 } = job
  const allowed = Math.max(0, freeCrashes - (crashesOf(job) - losses))
  return Math.max(1, begun - Math.min(losses, allowed))
}

/** A claimed job as its attempt sees it, and as the outcome of that attempt stores it. */
export function afterCrashes<Job extends JobMetadata>(job: Job, limits: FailurePolicy<never>): Job {
  if (!wasLost(job)) return job
  // A job that has started does not expire, even if it now has no attempt on record.
  return { ...withAttempts(job, attemptOf(job, limits)), losses: 0, expiresAt: undefined }
}

/**
 * Whether a claimed job has lost its last attempt with its worker. If the limit was lowered after a normal failure, the job
 * is over it too, but has yet to run an attempt that it knows to be its last.
 */
export const isExhausted = (job: JobMetadata, limits: FailurePolicy<never>): boolean =>
  wasLost(job) &&
  (attemptOf(job, limits) > (job.attempts ?? limits.attempts) || crashesOf(job) >= crashesMaxOf(job, limits))

/** A job's own `attempts` replace the default limit of crashes, as a worker's do. */
const crashesMaxOf = (job: JobMetadata, limits: FailurePolicy<never>): number =>
  limits.overriddenBy(job).crashesMax

/** One crash is usually a deploy or a lost machine. A job is a suspect after two, or if another would dead-letter it. */
export function isSuspect(job: JobMetadata, limits: FailurePolicy<never> | undefined): boolean {
  const { losses = 0, begun } = job
  if (losses === 0 || limits === undefined) return losses > 1
  const crashedAgain = { ...job, begun: begun + 1, crashes: crashesOf(job) + 1, losses: losses + 1 }
  return !isExhausted(job, limits) && (losses > 1 || isExhausted(crashedAgain, limits))
}

/** The error of a job that was claimed with no attempt left. That claim is not an attempt. */
export class AttemptsUsed extends Error {}

/** Returns the error with which a claimed job is dead-lettered, if it has already used all its attempts or crashes. */
export function exhaustionOf(job: JobMetadata, limits: FailurePolicy<never>): AttemptsUsed | undefined {
  if (!isExhausted(job, limits)) return undefined
  const crashes = crashesOf(job)
  const used = attemptOf(job, limits) - 1
  const reason =
    crashes >= crashesMaxOf(job, limits)
      ? `the worker of the job stopped responding ${crashes === 1 ? 'once' : `${crashes} times`}, which is more than its option crashes allows`
      : `the job has used its ${used} attempt${used === 1 ? '' : 's'}, and the worker of the last one stopped responding`
  return new AttemptsUsed(
    `${reason}: ${UNRESPONSIVE_CAUSES}; a remote worker must send heartbeats within its lease (lease_ms)`,
  )
}
