import { DureError } from '../../../foundation/errors.ts'
import type { CallOptions, Comparison, KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import { hasCode } from '../../core/classify-error.ts'
import { errorText } from '../../core/error-text.ts'
import { parseRow } from '../../core/rows/parse-row.ts'
import { isCompensated, isJobOf, type RunStatus, sagaRunKey } from '../../core/rows/saga-runs.ts'
import type { CallbackOwner } from '../job-callback.ts'

/**
 * Checks that the dead letter of a job of `steps.jobs` may be replayed. Nothing would reverse the job's effect once its run
 * is compensated. Returns the refusal, or the condition of the replay's commit and whether the run still exists.
 */
export async function checkSagaRun(
  store: KeyValueStore,
  job: string,
  { saga, id }: CallbackOwner,
  call: CallOptions | undefined,
): Promise<{ readonly unchanged: Comparison; readonly exists: boolean } | DureError> {
  const refusal = (reason: string): DureError =>
    new DureError(
      'invalid',
      `the dead letter ${job} was not replayed, because the saga run ${saga}/${id} ${reason}`,
    )
  const key = sagaRunKey(saga, id)
  try {
    const { value, version } = await store.get(key, call)
    const run = value && parseRow<RunStatus>(key, value, ({ phase }) => typeof phase === 'string')
    const exists = run !== undefined && isJobOf(run, job)
    if (exists && isCompensated(run))
      return refusal('is compensated: discard the dead letter, or restart the run')
    const cleanup = exists && run.phase === 'stuck' ? run.repair?.cleanup : undefined
    if (cleanup !== undefined)
      return refusal(
        `has run ${cleanup.join(', ')} because of the failure: retry the run with \`from\`, or cancel it`,
      )
    return { unchanged: { key, version }, exists }
  } catch (error) {
    if (!hasCode(error, 'forbidden') && !hasCode(error, 'corrupt')) throw error
    return refusal(`may be compensated, and cannot be read: ${errorText(error)}`)
  }
}

/** A run may have caught the failure and done something else instead, such as sending an invoice. Only the caller knows. */
export const refusalInBulk = (job: string, { saga, id }: CallbackOwner): DureError =>
  new DureError(
    'invalid',
    `the dead letter ${job} was not replayed, because the saga run ${saga}/${id} may have handled its failure: check that run, and replay the dead letter by its id`,
  )
