import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../core/block-context.ts'
import { hasCode } from '../core/classify-error.ts'
import { listSagas } from './inspect.ts'
import { readRuns } from './storage/find-runs.ts'
import { RemainingEffects, readSteps } from './storage/remaining-effects.ts'
import { STEPS_IN_DOUBT_MAX } from './storage/restart-saga.ts'
import { isStopped } from './storage/saga-rows.ts'

/** One run by its `id`, or else the runs that `retryMany` would restart with this `key` and `limit`. */
export interface RestartSelection extends CallOptions {
  readonly id?: string | undefined
  readonly key?: string | undefined
  readonly limit?: number | undefined
}

/**
 * Lists the steps of compensated runs that were not compensated themselves, so that an operator can choose the `repeat` of
 * a restart. Only the application knows whether their effects still exist.
 */
export async function stepsInDoubt(
  context: BlockContext,
  saga: string,
  { id, key, limit, ...call }: RestartSelection,
): Promise<string[]> {
  if (id !== undefined) return stepsOfRun(context, saga, id, call)
  const steps = new Set<string>()
  let runs = 0
  for await (const run of listSagas(context, saga, { state: 'undone', key, ...call })) {
    if (run.isCancelled || run.parent !== undefined) continue
    try {
      for (const step of await stepsOfRun(context, saga, run.id, call)) steps.add(step)
    } catch (error) {
      // `retryMany` refuses a run with a malformed row, and reports it.
      if (!hasCode(error, 'corrupt')) throw error
    }
    if (++runs === limit || steps.size >= STEPS_IN_DOUBT_MAX) break
  }
  return [...steps]
}

async function stepsOfRun(
  context: BlockContext,
  saga: string,
  id: string,
  call: CallOptions,
): Promise<string[]> {
  const { run } = (await readRuns(context.store, saga, [id], call).next()).value ?? {}
  if (run?.phase !== 'undone' || isStopped(run)) return []
  const effects = new RemainingEffects(context, call)
  await effects.keep({ saga, id, run }, await readSteps(context.store, { saga, id }, call))
  return [...effects.kept, ...effects.unprotected.keys()]
}
