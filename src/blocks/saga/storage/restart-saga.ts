import { described } from '../../../foundation/text/described.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { logOf } from '../../core/monitor.ts'
import { deleteRows } from './delete-rows.ts'
import { deliverIncoming } from './incoming.ts'
import { CONFIRMED_JOBS, RemainingEffects, type Repeat, readSteps } from './remaining-effects.ts'
import { repliesRange } from './replies.ts'
import { isStopped, type RunRecord, rowKey, type StepRecord } from './saga-rows.ts'
import { beingRemoved, type RunCall, updateSaga } from './update-saga.ts'

const STEPS_NAMED_MAX = 5
/** Bounds the names that are collected from many runs, whose step names may contain their data. */
export const STEPS_IN_DOUBT_MAX = 1_000

/** What a restart has assumed about the effects of the run's steps. */
export interface Assumptions {
  readonly kept: Iterable<string>
  readonly matched: ReadonlySet<string>
}

export function checkRepeat(repeat: unknown): void {
  const isList = Array.isArray(repeat) && repeat.every((step) => typeof step === 'string' && step !== '')
  if (repeat !== undefined && repeat !== 'all' && !isList)
    refuseArgument(
      `repeat is ${described(repeat)}`,
      "use 'all', or an array of step names, which may be empty",
    )
}

export function listed(steps: readonly string[]): string {
  const more = steps.length > STEPS_NAMED_MAX ? ` and ${steps.length - STEPS_NAMED_MAX} more steps` : ''
  return `${steps.slice(0, STEPS_NAMED_MAX).join(', ')}${more}`
}

/** Warns of the steps that were kept without the caller's consent, and of names in `repeat` that may be misspelled. */
export function warnOfAssumptions(
  context: BlockContext,
  where: string,
  repeat: Repeat | undefined,
  { kept, matched }: Assumptions,
): void {
  if (repeat === 'all') return
  const steps = repeat === undefined ? [...kept] : repeat.filter((step) => !matched.has(step))
  if (steps.length === 0) return
  const message =
    repeat === undefined
      ? `the restart assumes that the effects of ${listed(steps)} still exist, and keeps their keys and confirmed results. If an undo or a catch block may have reversed one, name its step in the option repeat; otherwise pass repeat: []`
      : `the option repeat names ${listed(steps)}, but no such step had started: check the spelling, and write a step of a child as call/step`
  logOf(context).warn({ event: 'restart-in-doubt', where, steps }, `${where}: ${message}`)
}

export const hasStoppedChild = ({ child, end = {} }: StepRecord): boolean =>
  child !== undefined && 'failed' in end && end.failed.code === 'stopped'

/** Whether code has run that may have reversed the jobs of a fan-out: a compensation, a child or a later step. */
function mayHaveReversedJobs(steps: ReadonlyMap<string, StepRecord>): boolean {
  const records = [...steps.values()].sort((left, right) => left.order - right.order)
  const firstFanOut = records.findIndex(({ jobs }) => jobs !== undefined)
  return records.some(
    ({ undo, jobs, child, end }, at) =>
      child !== undefined ||
      (undo === 'done' && jobs?.hasUndo !== false) ||
      (at > firstFanOut && end !== undefined && !('failed' in end)),
  )
}

/**
 * Starts a compensated saga again, as a new generation. Returns undefined if it is not `undone`. If that may repeat an
 * effect that `repeat` does not name, it throws `invalid`. `isBulk` leaves out the runs that an operator has ended, and children.
 */
export async function restartSaga(
  context: BlockContext,
  saga: string,
  id: string,
  { isBulk, repeat, ...call }: RunCall & { readonly isBulk?: boolean; readonly repeat?: Repeat | undefined },
): Promise<Assumptions | undefined> {
  // What transactions have sent so far is meant for the generation that has ended.
  await deliverIncoming(context, saga, { id, signal: call.signal, timeoutMs: call.timeoutMs })
  return updateSaga<RemainingEffects | undefined>(
    context,
    saga,
    id,
    call,
    async ({ run, runRow, isClaimed }) => {
      const { phase, endedAt: _ended, error: _error, errorDetails: _details, generation = 0, ...rest } = run
      const parent = run.owner
      if (isStopped(run)) return [undefined, undefined]
      if (phase !== 'undone' || (isBulk && (run.isCancelled || parent || isClaimed)))
        return [undefined, undefined]
      if (parent !== undefined)
        refuseArgument(`the saga ${saga}/${id} is a child`, `retry or restart ${parent.saga}/${parent.id}`)
      if (isClaimed) throw beingRemoved(saga, id)
      const steps = await readSteps(context.store, { saga, id }, call)
      // A new child would continue the work that an operator has stopped.
      if (isBulk && [...steps.values()].some(hasStoppedChild)) return [undefined, undefined]
      // Only the caller can know whether later code has reversed confirmed jobs.
      const keepsConfirmedJobs = repeat !== undefined || !mayHaveReversedJobs(steps)
      const effects = new RemainingEffects(context, { ...call, repeat, keepsConfirmedJobs })
      const keptKeys = await effects.keep({ saga, id, run }, steps)
      const unprotected = [...effects.unprotected].map(([step, why]) => `${step} (${why})`)
      const isUndecided = !keepsConfirmedJobs && [...effects.unprotected.values()].includes(CONFIRMED_JOBS)
      if (unprotected.length > 0)
        refuseArgument(
          `the saga ${saga}/${id} was not restarted, because that may repeat uncompensated effects of ${listed(unprotected)}`,
          `check these steps, and name those that may run again in \`repeat\`${isUndecided ? '. An empty `repeat` keeps confirmed jobs' : ''}`,
        )
      // A question that is repeated after the restart is new. If the run has changed, the update conflicts too.
      await deleteRows(context.store, repliesRange(saga, id), [runRow])
      const next: RunRecord = {
        ...rest,
        phase: 'running',
        generation: generation + 1,
        hasStaleSteps: true,
        stoppedAt: undefined,
        isCancelled: undefined,
        round: undefined,
        repair: undefined,
        repaired: undefined,
        holds: undefined,
        listedAs: undefined,
        keptKeys,
      }
      const more = (['end', 'report'] as const).map(
        (part) => ({ kind: 'delete', key: rowKey(saga, part, id) }) as const,
      )
      return [{ run: next, inbox: { messages: [], keys: [] }, more }, effects]
    },
  )
}
