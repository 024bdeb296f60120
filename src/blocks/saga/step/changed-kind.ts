import { DureError } from '../../../foundation/errors.ts'
import type { StepScheduler } from '../execution/step-scheduler.ts'
import type { JobEnd } from '../storage/fan-out.ts'
import type { StepRecord } from '../storage/saga-rows.ts'

/**
 * Fails the replay if new code has changed a step to or from `steps.jobs`, so that its stored result has another shape
 * than the call promises. Code cannot depend on the result of a step that returned nothing, so that passes.
 * Returns true if the replay has failed.
 */
export function failIfKindChanged(
  scheduler: StepScheduler,
  name: string,
  record: StepRecord,
  kind: 'jobs' | 'single',
): boolean {
  // A compensation must still reach the later steps.
  if (scheduler.isReplayOnly || !hasOtherShape(record, kind)) return false
  const problem = `the step ${name} was changed ${kind === 'jobs' ? 'to' : 'from'} steps.jobs, and cannot use its stored result`
  const error = new DureError('invalid', `${problem}: roll back, or put the change behind steps.patched`)
  return scheduler.failReplay(error, name)
}

function hasOtherShape({ jobs, end }: StepRecord, kind: 'jobs' | 'single'): boolean {
  if (end === undefined || 'failed' in end) return false
  if (kind === 'jobs') return jobs === undefined && end.result !== undefined && !Array.isArray(end.result)
  if (jobs?.outcomes === 'journal') return (end.result as readonly JobEnd[]).some((each) => 'result' in each)
  return jobs?.outcomes === 'rows'
}
