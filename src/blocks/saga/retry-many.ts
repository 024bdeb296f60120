import { checkNames, type Names } from '../../foundation/check-names.ts'
import { DureError } from '../../foundation/errors.ts'
import { refuseDryRun } from '../../foundation/refuse-dry-run.ts'
import { described } from '../../foundation/text/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { callNames } from '../../ports/key-value/names.ts'
import type { BlockContext } from '../core/block-context.ts'
import { hasCode } from '../core/classify-error.ts'
import { errorText } from '../core/error-text.ts'
import { listSagas } from './inspect.ts'
import type { RetrySagaOptions } from './saga-run.ts'
import { restartSaga, retrySaga } from './storage/retry-saga.ts'

export interface RetrySagasOptions extends RetrySagaOptions {
  /** `stuck` retries the runs. `undone` restarts those that failed, but neither cancelled runs nor children. */
  readonly state: 'stuck' | 'undone'
  /** Selects only the runs with this key. */
  readonly key?: string | undefined
  /** Maximum number of runs to resume (default: all). */
  readonly limit?: number | undefined
}

const optionNames: Names<RetrySagasOptions> = {
  state: 'use stuck or undone',
  key: true,
  from: true,
  acceptChanges: true,
  limit: true,
  ...callNames,
}

/** Implements `saga.retryMany`. The list only moves forward, so a run that fails again is not retried twice. */
export async function retryMany(
  context: BlockContext,
  saga: string,
  options: RetrySagasOptions,
): Promise<number> {
  refuseDryRun('saga.retryMany', options)
  checkNames('the options of saga.retryMany', options, optionNames)
  const { state, key, from, acceptChanges, limit, signal, timeoutMs } = options
  const call = { signal, timeoutMs }
  if (state !== 'stuck' && state !== 'undone')
    refuseArgument(`state is ${described(state)}`, 'use stuck or undone')
  if (state === 'undone' && from !== undefined)
    refuseArgument('a compensated run has no steps to keep', 'leave out `from`')
  if (limit !== undefined && !(Number.isSafeInteger(limit) && limit > 0))
    refuseArgument(`limit is ${described(limit)}`, 'use a positive integer')
  let count = 0
  const refusals: unknown[] = []
  for await (const { id } of listSagas(context, saga, { state, key, ...call })) {
    try {
      const isResumed = await (state === 'stuck'
        ? retrySaga(context, saga, id, { ...call, from, acceptChanges, isBulk: true })
        : restartSaga(context, saga, id, { ...call, isBulk: true }))
      if (isResumed && ++count === limit) break
    } catch (error) {
      if (!hasCode(error, 'invalid') && !hasCode(error, 'corrupt')) throw error
      refusals.push(error)
    }
  }
  if (refusals.length === 0) return count
  const [cause] = refusals
  const message = `${count} of ${count + refusals.length} runs were retried; the first refusal was: ${errorText(cause)}`
  throw new DureError('invalid', message, { cause, outcome: count === 0 ? 'failed' : 'unknown' })
}
