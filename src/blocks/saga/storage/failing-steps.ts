import { SAGA_STUCK_AFTER_FAILURES } from '../../core/failure-policy.ts'
import type { Failing, StepRecord } from './saga-rows.ts'

type StepRecords = ReadonlyMap<string, StepRecord>

/** Describes the retries of a step or of its compensation, or returns undefined if neither is failing. */
export function failingOf(steps: StepRecords, step: string): Failing | undefined {
  const record = steps.get(step)
  if (record === undefined || record.undo === 'done') return undefined
  const { end, failures, isSnoozed, undoFailures, error, errorDetails } = record
  const count = undoFailures?.count ?? (end === undefined && !isSnoozed ? failures : 0)
  if (!count) return undefined
  const handler = undoFailures ? 'compensation of' : 'step'
  const times = count === 1 ? 'once' : `${count} times`
  const reason = `the ${handler} ${step} has failed ${times}, and is being retried: ${error}`
  return { step, reason, errorDetails }
}

/** Describes the first of these steps that is failing. */
export const firstFailing = (steps: StepRecords, names: readonly string[]): Failing | undefined =>
  names
    .values()
    .map((name) => failingOf(steps, name))
    .find(Boolean)

/** Finds a waiting step that is retried by time, and has failed so often that its run is shown as `stuck`. */
export const stuckStep = (steps: StepRecords, waiting: readonly string[]): string | undefined =>
  waiting.find((name) => {
    const { retrying, failures = 0, end } = steps.get(name) ?? {}
    return retrying !== undefined && end === undefined && failures >= SAGA_STUCK_AFTER_FAILURES
  })

/** Finds the step whose compensation a run waits to retry, if it has failed so often that the run is shown as `stuck`. */
export function stuckCompensation(steps: StepRecords, failing: Failing | undefined): string | undefined {
  const failures = (failing && steps.get(failing.step)?.undoFailures?.count) ?? 0
  return failures >= SAGA_STUCK_AFTER_FAILURES ? failing!.step : undefined
}
