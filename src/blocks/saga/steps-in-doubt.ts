import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../core/block-context.ts'
import { hasCode } from '../core/classify-error.ts'
import { listSagas } from './inspect.ts'
import { readRuns } from './storage/find-runs.ts'
import { RemainingEffects, readSteps } from './storage/remaining-effects.ts'
import { hasStoppedChild, STEPS_IN_DOUBT_MAX } from './storage/restart-saga.ts'
import { isStopped } from './storage/saga-rows.ts'

/** The number of runs that are read concurrently. */
const BATCH_RUNS = 16

/** One run by its `id`, or else the runs that `retryMany` would restart with this `key` and `limit`. */
export interface RestartSelection extends CallOptions {
  readonly id?: string | undefined
  readonly key?: string | undefined
  readonly limit?: number | undefined
  /** Maximum number of compensated runs to examine (default: all). */
  readonly examinedMax?: number | undefined
}

export interface StepInDoubt {
  /** The name that `repeat` takes. */
  readonly name: string
  /** Why a restart cannot keep what the step has done, in at least one run. Such a run is refused unless `repeat` names the step. */
  readonly unprotectedReason?: string | undefined
}

export interface StepsInDoubt {
  readonly steps: readonly StepInDoubt[]
  /** False if there are too many runs or names, so that steps may be missing. */
  readonly isComplete: boolean
}

/**
 * Lists the steps of compensated runs that were not compensated themselves, so that an operator can choose the `repeat` of
 * a restart. Only the application knows whether their effects still exist.
 */
export async function stepsInDoubt(
  context: BlockContext,
  saga: string,
  { id, key, limit, examinedMax, ...call }: RestartSelection,
): Promise<StepsInDoubt> {
  const found = new Map<string, StepInDoubt>()
  const add = (steps: readonly StepInDoubt[] = []): void => {
    for (const step of steps)
      if (found.get(step.name)?.unprotectedReason === undefined) found.set(step.name, step)
  }
  const result = (hasSeenAll: boolean): StepsInDoubt => ({
    steps: [...found.values()].slice(0, STEPS_IN_DOUBT_MAX),
    isComplete: hasSeenAll && found.size <= STEPS_IN_DOUBT_MAX,
  })
  if (id !== undefined) {
    add(await stepsOfRun(context, { saga, id, isBulk: false }, call))
    return result(true)
  }
  let [examined, restarted] = [0, 0]
  for await (const steps of stepsOfRuns(context, saga, key, call)) {
    if (examined++ === examinedMax || found.size > STEPS_IN_DOUBT_MAX) return result(false)
    add(steps)
    // A run with an unprotected step may be refused, and then does not count towards the limit.
    const isRestarted = steps?.every((step) => step.unprotectedReason === undefined)
    if (isRestarted && ++restarted === limit) break
  }
  return result(true)
}

/** Yields the steps of each compensated run in the order of `retryMany`, or undefined for a run that it does not restart. */
async function* stepsOfRuns(
  context: BlockContext,
  saga: string,
  key: string | undefined,
  call: CallOptions,
): AsyncGenerator<StepInDoubt[] | undefined> {
  const read = (id: string | undefined) =>
    id === undefined
      ? undefined
      : stepsOfRun(context, { saga, id, isBulk: true }, call).catch((error) => {
          // `retryMany` refuses a run with a malformed row, and reports it.
          if (hasCode(error, 'corrupt')) return undefined
          throw error
        })
  const batch: (string | undefined)[] = []
  for await (const run of listSagas(context, saga, { state: 'undone', key, ...call })) {
    batch.push(run.isCancelled ? undefined : run.id)
    if (batch.length === BATCH_RUNS) yield* await Promise.all(batch.splice(0).map(read))
  }
  yield* await Promise.all(batch.map(read))
}

/** Returns undefined if the run would not be restarted. */
async function stepsOfRun(
  context: BlockContext,
  { saga, id, isBulk }: { readonly saga: string; readonly id: string; readonly isBulk: boolean },
  call: CallOptions,
): Promise<StepInDoubt[] | undefined> {
  const { run } = (await readRuns(context.store, saga, [id], call).next()).value ?? {}
  if (run?.phase !== 'undone' || isStopped(run) || run.owner !== undefined) return undefined
  const records = await readSteps(context.store, { saga, id }, call)
  if (isBulk && [...records.values()].some(hasStoppedChild)) return undefined
  // The operator's answer becomes `repeat`, and a restart with that option keeps confirmed jobs.
  const effects = new RemainingEffects(context, { ...call, keepsConfirmedJobs: true })
  await effects.keep({ saga, id, run }, records)
  return [
    ...effects.kept.map((name) => ({ name })),
    ...[...effects.unprotected].map(([name, unprotectedReason]) => ({ name, unprotectedReason })),
  ]
}
