import { UNRESPONSIVE_CAUSES } from '../../core/claim/event-loop-watch.ts'
import type { FailurePolicy } from '../../core/failure-policy.ts'
import { crashesOf, withAttempts } from '../job-rows.ts'
import type { ClaimedJob } from './claim-writer.ts'

// Any worker may recover the jobs of a dead one, so recovery charges each an attempt. The worker that claims the job next
// applies its own limits.

export type CrashLimits = Pick<FailurePolicy<never>, 'attempts' | 'crashesMax' | 'freeCrashes'>

export const NO_LIMITS: CrashLimits = { attempts: Infinity, crashesMax: Infinity, freeCrashes: 0 }

/** Gives a claimed job back the attempts of the crashes that the worker allows. Repeating it changes nothing. */
export function withFreeCrashes(job: ClaimedJob, limits: CrashLimits): ClaimedJob {
  const freeCrashes = Math.min(limits.freeCrashes, crashesOf(job))
  const refund = Math.min(freeCrashes - (job.freeCrashes ?? 0), job.begun - 1)
  if (!job.isLost || refund <= 0) return job
  // A job that has started does not expire, even if it now has no attempt on record.
  return { ...withAttempts(job, job.begun - refund), freeCrashes, expiresAt: undefined }
}

/**
 * Whether a claimed job has lost its last attempt with its worker. If the limit was lowered after a normal failure, the job
 * is over it too, but has yet to run an attempt that it knows to be its last.
 */
export const isExhausted = (job: ClaimedJob, { attempts, crashesMax }: CrashLimits): boolean =>
  job.isLost === true && (job.begun > (job.attempts ?? attempts) || crashesOf(job) >= crashesMax)

/** One crash is usually a deploy or a lost machine. A job is a suspect after two, or if another would dead-letter it. */
export function isSuspect(job: ClaimedJob, limits: CrashLimits): boolean {
  const { losses = 0, begun } = job
  if (losses === 0 || isExhausted(job, limits)) return false
  const crashedAgain = { ...job, begun: begun + 1, crashes: crashesOf(job) + 1 }
  return losses > 1 || isExhausted(withFreeCrashes(crashedAgain, limits), limits)
}

/** The error of a job that was claimed with no attempt left. That claim is not an attempt. */
export class AttemptsUsed extends Error {}

/** Throws if a claimed job has already used all its attempts or crashes. The job is then dead-lettered with that error. */
export function refuseIfExhausted(job: ClaimedJob, limits: CrashLimits): void {
  if (!isExhausted(job, limits)) return
  const crashes = crashesOf(job)
  const reason =
    crashes >= limits.crashesMax
      ? `the worker of the job stopped responding ${crashes === 1 ? 'once' : `${crashes} times`}, which is more than its option crashes allows`
      : `the job has used its ${job.begun - 1} attempt${job.begun === 2 ? '' : 's'}, and the worker of the last one stopped responding`
  throw new AttemptsUsed(
    `${reason}: ${UNRESPONSIVE_CAUSES}; a remote worker must send heartbeats within its lease (lease_ms)`,
  )
}
