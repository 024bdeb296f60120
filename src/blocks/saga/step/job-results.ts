import { errorFromDetails } from '../../../foundation/error-details.ts'
import { DureError } from '../../../foundation/errors.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { StepScheduler } from '../execution/step-scheduler.ts'
import { fanOutId, type JobEnd, readOutcomes } from '../storage/fan-out.ts'
import type { JobsRecord } from '../storage/saga-rows.ts'
import { withLateSuccesses } from '../storage/unreported-jobs.ts'

/**
 * Converts the stored job outcomes into the return value of `steps.jobs`. If an operator has completed the step with
 * `run.skip`, that result is returned unchanged.
 */
export async function resultsOf(
  { context, journal, inFlight }: StepScheduler,
  { jobs }: { readonly jobs?: JobsRecord | undefined },
  stored: unknown,
): Promise<unknown[]> {
  if (jobs?.outcomes === undefined) return stored as unknown[]
  const ends =
    jobs.outcomes === 'journal'
      ? (stored as readonly JobEnd[])
      : await inFlight.track(() =>
          journal.withRetries(() => readOutcomes(context.store, fanOutId(journal.claimed, jobs), jobs.count)),
        )
  return asResults(jobs, ends)
}

/** Like `resultsOf`, but a job whose dead letter was replayed with success counts as fulfilled, so that `undo` reverses it. */
export async function resultsToUndo(
  { context, journal }: StepScheduler,
  jobs: JobsRecord | undefined,
  stored: unknown,
): Promise<unknown[]> {
  if (jobs?.outcomes === undefined) return stored as unknown[]
  const fanOut = fanOutId(journal.claimed, jobs)
  const latest = await journal.withRetries(async () => {
    const ends =
      jobs.outcomes === 'journal'
        ? (stored as readonly JobEnd[])
        : await readOutcomes(context.store, fanOut, jobs.count)
    return ends.some((end) => 'failed' in end) ? withLateSuccesses(context, { fanOut, jobs, ends }) : ends
  })
  return asResults(jobs, latest)
}

function asResults(jobs: JobsRecord, ends: readonly JobEnd[]): unknown[] {
  const results = ends.map((end): unknown => {
    if (!('failed' in end)) return jobs.allSettled ? { status: 'fulfilled', value: end.result } : end.result
    // An operator's retry has continued without an erased job.
    if (!jobs.allSettled) return undefined
    const { code, message, details } = end.failed
    return {
      status: 'rejected',
      reason: new DureError(
        code as DureError['code'],
        message,
        details && { cause: errorFromDetails(details) },
      ),
    }
  })
  // A job that was confirmed without a result is done, and many have none. So only reading a lost result fails.
  for (const [index, { lost }] of ends.entries()) {
    if (lost === undefined) continue
    const get = (): never => refuseArgument(lost, 'commit it with tx.confirm(job, { result })')
    Object.defineProperty(jobs.allSettled ? results[index] : results, jobs.allSettled ? 'value' : index, {
      get,
    })
  }
  return results
}
