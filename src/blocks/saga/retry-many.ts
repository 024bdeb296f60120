import { checkNames, FILTER, type Names } from '../../foundation/check-names.ts'
import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { callNames } from '../../ports/key-value/names.ts'
import type { BlockContext } from '../core/block-context.ts'
import { hasCode } from '../core/classify-error.ts'
import { errorText } from '../core/error-text.ts'
import { listSagas } from './inspect.ts'
import type { RestartSagaOptions, RetrySagaOptions } from './saga-run.ts'
import { checkRepeat, restartSaga, STEPS_IN_DOUBT_MAX, warnOfAssumptions } from './storage/restart-saga.ts'
import { checkRetryRepeat, retrySaga } from './storage/retry-saga.ts'

export interface RetrySagasOptions extends RetrySagaOptions, RestartSagaOptions {
  /** `stuck` retries the runs. `undone` restarts those that failed, but neither cancelled runs nor children. */
  readonly state: 'stuck' | 'undone'
  /** For a restart, the steps that start afresh. With `from`, the confirmed steps that may run again. */
  readonly repeat?: RestartSagaOptions['repeat']
  /** Selects only the runs with this key. */
  readonly key?: string | undefined
  /** Maximum number of runs to resume (default: all). */
  readonly limit?: number | undefined
}

const optionNames: Names<RetrySagasOptions> = {
  state: 'use stuck or undone',
  key: FILTER,
  from: 'string',
  keepMessages: 'boolean',
  acceptChanges: 'boolean',
  repeat: true,
  limit: true,
  ...callNames,
}

/** Implements `saga.retryMany`. The list only moves forward, so a run that fails again is not retried twice. */
export async function retryMany(
  context: BlockContext,
  saga: string,
  options: RetrySagasOptions,
): Promise<number> {
  checkNames('the options of saga.retryMany', options, optionNames)
  const { state, key, from, keepMessages, acceptChanges, repeat, limit, signal, timeoutMs } = options
  const call = { signal, timeoutMs }
  if (state !== 'stuck' && state !== 'undone')
    refuseArgument(`state is ${described(state)}`, 'use stuck or undone')
  if (state === 'undone' && from !== undefined)
    refuseArgument('a compensated run has no steps to keep', 'leave out `from`')
  if (state === 'undone' && keepMessages)
    refuseArgument('a restart cannot keep messages', 'send them again after the restart')
  if (state === 'stuck') checkRetryRepeat(from, repeat)
  else checkRepeat(repeat)
  if (limit !== undefined && !(Number.isSafeInteger(limit) && limit > 0))
    refuseArgument(`limit is ${described(limit)}`, 'use a positive integer')
  let count = 0
  const refusals: unknown[] = []
  const assumptions = { kept: new Set<string>(), matched: new Set<string>() }
  const restart = async (id: string): Promise<boolean> => {
    const own = await restartSaga(context, saga, id, { ...call, repeat, isBulk: true })
    for (const step of own?.kept ?? [])
      if (assumptions.kept.size < STEPS_IN_DOUBT_MAX) assumptions.kept.add(step)
    for (const step of own?.matched ?? []) assumptions.matched.add(step)
    return own !== undefined
  }
  for await (const { id } of listSagas(context, saga, { state, key, ...call })) {
    try {
      const isResumed = await (state === 'stuck'
        ? retrySaga(context, saga, id, { ...call, from, keepMessages, repeat, acceptChanges, isBulk: true })
        : restart(id))
      if (isResumed && ++count === limit) break
    } catch (error) {
      if (!hasCode(error, 'invalid') && !hasCode(error, 'corrupt')) throw error
      refusals.push(error)
    }
  }
  if (count > 0 && state === 'undone') warnOfAssumptions(context, `saga ${saga}`, repeat, assumptions)
  if (refusals.length === 0) return count
  const [cause] = refusals
  const message = `${count} of ${count + refusals.length} runs were retried; the first refusal was: ${errorText(cause)}`
  throw new DureError('invalid', message, { cause, outcome: count === 0 ? 'failed' : 'unknown' })
}
