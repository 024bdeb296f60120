import type { StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { hasCode } from '../../core/classify-error.ts'
import { readPages } from '../../core/rows/read-pages.ts'
import { isCompensated } from '../../core/rows/saga-runs.ts'
import { decodeLetter } from '../../queue/dead-letter/dead-letter-rows.ts'
import { resolveInOrder } from '../../queue/dead-letter/resolve-dead-letters.ts'
import { rowKey as queueKey } from '../../queue/job-rows.ts'
import { readStep } from './decode-rows.ts'
import { jobIdPrefix } from './fan-out.ts'
import { type JobsRecord, logRange, type RunRecord, stepOf } from './saga-rows.ts'

// A job of a compensated `steps.jobs` must not run again, so its dead letter is deleted with the step's record. A dead
// letter names no run if a release before 0.5 wrote it, or if its job has `isReplayable`. Such a dead letter stays.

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

/** Discards the dead letters of all steps in a stored journal, if they were compensated. */
export async function discardDeadJobsOfRun(
  context: BlockContext,
  { saga, id, run }: { readonly saga: string; readonly id: string; readonly run: RunRecord },
): Promise<void> {
  if (!isCompensated(run)) return
  const fanOuts: JobsRecord[] = []
  for await (const row of context.store.range(logRange(saga, id))) fanOuts.push(...jobsIn(row))
  for (const jobs of fanOuts) await discardDeadJobs(context, jobs)
}

function jobsIn(row: StoredRow): JobsRecord[] {
  try {
    const { jobs } = readStep(row, stepOf(row.key))
    return jobs === undefined ? [] : [jobs]
  } catch {
    // The input is not a step, and a malformed row must not stop the deletion.
    return []
  }
}
