import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { hasCode } from '../../core/classify-error.ts'
import { readPages } from '../../core/rows/read-pages.ts'
import { decodeLetter } from '../../queue/dead-letter/dead-letter-rows.ts'
import { resolveInOrder } from '../../queue/dead-letter/resolve-dead-letters.ts'
import { rowKey as queueKey } from '../../queue/job-rows.ts'
import { jobIdPrefix } from './fan-out.ts'
import { type JobsRecord, logRange, readStep } from './saga-rows.ts'

// Only its run can repeat a job of `steps.jobs`, so the job's dead letter is deleted with the step's record. A dead
// letter names no run if an earlier release wrote it, or if its job has `isReplayable`. It can be replayed, and stays.

const PAGE_ROWS = 32

export async function discardDeadJobs(context: BlockContext, { queue, token }: JobsRecord): Promise<void> {
  const range = prefixRange(queueKey(queue, 'dead', `${jobIdPrefix(token)}-`))
  async function* pages() {
    for await (const page of readPages(context.store, range, { limit: PAGE_ROWS }))
      yield page.filter((row) => decodeLetter(row).metadata.sagaRun !== undefined)
  }
  try {
    await resolveInOrder({ context, queue, action: 'discard', call: undefined }, pages())
  } catch (error) {
    // A missing role for the queue must not keep the run's data past its retention.
    if (!hasCode(error, 'forbidden')) throw error
  }
}

/** Discards the dead letters of all steps in a stored journal. */
export async function discardDeadJobsOfRun(context: BlockContext, saga: string, id: string): Promise<void> {
  const fanOuts: JobsRecord[] = []
  for await (const row of context.store.range(logRange(saga, id))) fanOuts.push(...jobsIn(row))
  for (const jobs of fanOuts) await discardDeadJobs(context, jobs)
}

function jobsIn(row: { readonly value: Uint8Array }): JobsRecord[] {
  try {
    const { jobs } = readStep(row, 'a step')
    return jobs === undefined ? [] : [jobs]
  } catch {
    // The input is not a step, and a malformed row must not stop the deletion.
    return []
  }
}
