import { unreachable } from '../../foundation/assert.ts'
import { checkOptions } from '../../foundation/check-names.ts'
import { linearizabilityModel, withKeysApart } from './catalogue/linearizability-model.ts'
import { type CheckRequest, type NamedCheck, nameCheck } from './catalogue/named-check.ts'
import { runSingleCheck } from './catalogue/single-checks.ts'
import type { RecordedHistory } from './history/recorded-history.ts'
import { checkIsolation } from './isolation/check-isolation.ts'
import type { IsolationHistory } from './isolation/history/isolation-history.ts'
import { levelTitle } from './isolation/isolation-level.ts'
import { strongestIsolation } from './isolation/strongest-isolation.ts'
import { checkLinearizable } from './linearizability/check-linearizable.ts'
import { checkTransactions } from './transactions/check-transactions.ts'
import type { Budget } from './verdict/budget.ts'
import type { CheckResult } from './verdict/verdict.ts'

export interface CheckHistoryOptions extends CheckRequest {
  /** Limits the search steps and the memory of the check. */
  readonly budget?: Budget
}

/**
 * Runs any check by name, as `dure check` does.
 *
 * ```ts
 * const { verdict, summary, anomalies } = checkHistory(readHistory('bank.edn'), { model: 'bank' })
 * ```
 *
 * The functions of the individual checks return more specific result types. Throws `invalid` for an unknown
 * model, level or option.
 */
export function checkHistory(history: RecordedHistory, options: CheckHistoryOptions = {}): CheckResult {
  checkOptions('checkHistory', options, {
    budget: 'object',
    model: 'string',
    consistency: 'string',
    initial: true,
    nilRead: 'string',
    settings: 'object',
  })
  return runNamedCheck(history, nameCheck(options, history), options.budget)
}

/** Like `checkHistory`, for a check that is already resolved. */
export function runNamedCheck(history: RecordedHistory, check: NamedCheck, budget: Budget = {}): CheckResult {
  switch (check.family) {
    case 'linearizability':
      return checkLinearizable(withKeysApart(history, check), linearizabilityModel(check)!, { budget })
    case 'transactions':
      return checkTransactions(history, {
        workload: check.name as 'list-append' | 'rw-register',
        ...(check.consistency !== undefined && { consistency: check.consistency }),
        ...(check.initial !== undefined && { initial: check.initial }),
        ...check.settings,
        budget,
      })
    case 'isolation':
      return checkLevel(history, check.consistency, budget)
    case 'single':
      return runSingleCheck(history, check)
    default:
      return unreachable(check.family)
  }
}

/**
 * Checks a history against the isolation level `consistency`. If that cannot be decided, the summary names a weaker
 * level that is known to hold, if any.
 *
 * Without `consistency`, tries the levels from weakest to strongest. It then reports the first level that is not
 * satisfied, and names the strongest one that is.
 */
export function checkLevel(
  history: RecordedHistory | IsolationHistory,
  consistency: string | undefined,
  budget: Budget,
): CheckResult {
  if (consistency !== undefined) {
    const result = checkIsolation(history, { consistency, budget })
    return result.holds === undefined ? result : withSentence(result, `It is ${levelTitle(result.holds)}`)
  }
  const { strongest, results } = strongestIsolation(history, { budget })
  const last = results.at(-1)!
  if (last.verdict === 'valid') return last
  if (strongest !== undefined) return withSentence(last, `It is ${levelTitle(strongest)}`)
  return last.verdict === 'invalid' ? withSentence(last, 'No weaker level holds') : last
}

const withSentence = (result: CheckResult, sentence: string): CheckResult => ({
  ...result,
  summary: `${result.summary} ${sentence}.`,
})
