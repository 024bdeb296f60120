import { checkOptions } from '../../../foundation/check-names.ts'
import type { RecordedHistory } from '../history/recorded-history.ts'
import type { Transaction } from '../history/transaction.ts'
import type { Budget } from '../verdict/budget.ts'
import { checkIsolation } from './check-isolation.ts'
import { IsolationHistory } from './history/isolation-history.ts'
import { isolationHistoryOf } from './history/isolation-history-of.ts'
import { type IsolationLevel, isolationLevels } from './isolation-level.ts'
import type { IsolationResult } from './isolation-result.ts'

export interface StrongestIsolation {
  /** The strongest level that certainly holds; undefined if none does. */
  readonly strongest: IsolationLevel | undefined
  /** One result for each level that was checked, the weakest first: up to the first that is not `valid`. */
  readonly results: readonly IsolationResult[]
}

/**
 * Finds the strongest isolation level that a history satisfies.
 *
 * ```ts
 * strongestIsolation(history).strongest // 'snapshot-isolation'
 * ```
 *
 * The budget applies to each level. If the last result is `unknown`, that level and stronger ones may hold
 * too.
 */
export function strongestIsolation(
  history: IsolationHistory | RecordedHistory | readonly Transaction[],
  options: { readonly budget?: Budget } = {},
): StrongestIsolation {
  checkOptions('strongestIsolation', options, { budget: 'object' })
  const compact = history instanceof IsolationHistory ? history : isolationHistoryOf(history)
  const results: IsolationResult[] = []
  let strongest: IsolationLevel | undefined
  for (const consistency of isolationLevels) {
    const result = checkIsolation(compact, { ...options, consistency })
    results.push(result)
    if (result.verdict !== 'valid') break
    strongest = consistency
  }
  return { strongest, results }
}
