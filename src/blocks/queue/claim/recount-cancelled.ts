import { getMany } from '../../../ports/key-value/get-many.ts'
import { cancelledOutcome, decodeOutcome, recordedEnding, resultRows } from '../job-outcome.ts'
import { attemptName, type QueueRef, rowKey } from '../job-rows.ts'
import type { ClaimedJob } from './claim-writer.ts'
import type { JobCompleter } from './job-completer.ts'

/**
 * Corrects the outcome of a job that was claimed ahead, if a cancellation has ended that claim. The cancellation could only
 * estimate whether the job had started.
 */
export async function recountCancelled(
  ref: QueueRef,
  completer: JobCompleter,
  { job, hasStarted }: { readonly job: ClaimedJob; readonly hasStarted: boolean },
): Promise<void> {
  const { context, queue } = ref
  const { id, lease } = job
  if (lease.signal.aborted) return
  const key = rowKey(queue, 'end', id)
  const keys = [key, rowKey(queue, 'cancel', attemptName(id, job.version))]
  const [end, notice] = (await completer.read(lease, () => getMany(context.store, keys))) ?? []
  // A cancellation writes both rows in one commit. Any other outcome belongs to another claim, or to a later job with this id.
  if (end?.value === undefined || end.version !== notice!.version) return
  const outcome = decodeOutcome(queue, id, end.value)
  const { ended, error, job: [, , attempts] = [] } = outcome
  const counted = hasStarted ? job : { ...job, begun: job.begun - 1, startedAt: undefined }
  if (ended !== 'cancelled' || attempts === counted.begun) return
  const ending = recordedEnding(outcome)
  const operations = resultRows(ref, { ...counted, ending }, cancelledOutcome(error!))
  await completer.write({ claimed: { key, version: end.version }, lease, operations })
}
