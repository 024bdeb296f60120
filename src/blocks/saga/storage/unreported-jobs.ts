import type { CallOptions } from '../../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { findJob } from '../../queue/find-job.ts'
import { decodeOutcome } from '../../queue/job-outcome.ts'
import { type FanOutId, type JobEnd, jobIdOf, replayedOutcomes } from './fan-out.ts'
import type { JobsRecord } from './saga-rows.ts'

const LOOKUPS_AT_ONCE = 32

/** The outcome of a job that has succeeded, or else whether it still may. */
type Found = JobEnd | 'failed' | 'open'

/**
 * Looks up the jobs that have no outcome in `known`. A job can succeed without its step's knowledge: after its
 * dead letter was replayed, or just before the step was compensated.
 */
export async function* lookUpJobs(
  context: BlockContext,
  {
    fanOut,
    jobs,
    known,
  }: { readonly fanOut: FanOutId; readonly jobs: JobsRecord; readonly known: readonly JobEnd[] },
  call?: CallOptions,
): AsyncGenerator<readonly [index: number, found: Found]> {
  const { queue, count } = jobs
  const replayed = await replayedOutcomes(context.store, fanOut)
  const lookUp = async (index: number): Promise<Found> => {
    if (replayed[index] !== undefined) return replayed[index]
    const id = jobIdOf(fanOut, index)
    const { live, end } = await findJob(context, queue, id, call)
    const outcome = end && decodeOutcome(queue, id, end.value)
    if (live !== undefined) return 'open'
    if (outcome === undefined || outcome.error !== undefined || outcome.isUnstorable) return 'failed'
    const lost =
      outcome.pending || outcome.lost ? `the job ${id} is done, but its result is unknown` : undefined
    return { result: outcome.result, lost }
  }
  const missing = Array.from({ length: count }, (_, index) => index).filter((index) => !known[index])
  while (missing.length > 0)
    yield* await Promise.all(
      missing.splice(-LOOKUPS_AT_ONCE).map(async (index) => [index, await lookUp(index)] as const),
    )
}

/** Returns the outcomes of a step, with those failures replaced whose jobs have succeeded since. */
export async function withLateSuccesses(
  context: BlockContext,
  {
    fanOut,
    jobs,
    ends,
  }: { readonly fanOut: FanOutId; readonly jobs: JobsRecord; readonly ends: readonly JobEnd[] },
  call?: CallOptions,
): Promise<JobEnd[]> {
  const [all, known]: [JobEnd[], JobEnd[]] = [ends.slice(), []]
  ends.forEach((end, index) => {
    if (!('failed' in end)) known[index] = end
  })
  for await (const [index, found] of lookUpJobs(context, { fanOut, jobs, known }, call))
    if (typeof found === 'object') all[index] = found
  return all
}
