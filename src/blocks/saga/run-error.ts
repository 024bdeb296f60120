import type { ErrorDetails } from '../../foundation/error-details.ts'
import { firstFailing } from './storage/failing-steps.ts'
import type { Failing, RunRecord, StepRecord } from './storage/saga-rows.ts'

/** The error that a run's state shows. The view `saga_runs` has the same rule in SQL. */
export function errorOf(
  { stuck, replayFailures, error, errorDetails }: RunRecord,
  failing: Failing | undefined,
): { readonly error: string | undefined; readonly details: ErrorDetails | undefined } {
  if (stuck !== undefined) return { error: stuck.reason, details: stuck.errorDetails }
  if (replayFailures?.reason !== undefined || failing === undefined)
    return { error: replayFailures?.reason ?? error, details: errorDetails }
  const { reason, errorDetails: details } = failing
  return { error: error === undefined ? reason : `${error} (${reason})`, details }
}

/** Unlike the run's row, the journal also shows a failing step during its retry, and inside a lock or another step. */
export function failingNow(
  run: RunRecord,
  steps: ReadonlyMap<string, StepRecord>,
  nowMs: number,
): Failing | undefined {
  if (run.phase !== 'running' && run.phase !== 'undoing') return undefined
  const isUndoing = run.phase === 'undoing'
  const names = [...steps].flatMap(([name, { locks, inside, untilMs = 0, undoFailures }]) => {
    const waitsInPlace = (locks ?? inside) !== undefined && untilMs > nowMs
    return (name === run.failing?.step || waitsInPlace) && (undoFailures || !isUndoing) ? name : []
  })
  return firstFailing(steps, names)
}
