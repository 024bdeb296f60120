import type { RecordedHistory } from '../../verify/history/recorded-history.ts'
import type { CheckResult } from '../../verify/verdict/verdict.ts'
import { callStatistics } from '../../workloads/run/run-statistics.ts'
import type { CallStatistics } from '../../workloads/run/test-record.ts'
import type { NodeProblem } from './maelstrom-cluster.ts'

export interface Availability {
  /** The fraction of calls that were acknowledged. */
  readonly found: number
  readonly asked: number | undefined
}

/**
 * Returns the final result of a Maelstrom test. It is invalid if a program violated the protocol or too few calls were
 * acknowledged. Otherwise it is `result`, the outcome of checking the history.
 *
 * ```ts
 * verdictOf(plan.check(history, { finalFrom }), problems, availabilityOf(history, 0.99))
 * ```
 */
export function verdictOf(
  result: CheckResult,
  problems: readonly NodeProblem[],
  availability: Availability,
): CheckResult {
  return problems.length > 0 ? protocolViolation(problems, result) : available(result, availability)
}

/**
 * Marks `result` as invalid and adds the protocol violations to its anomalies. A violation fails the test even if the
 * clients' history is correct.
 */
export function protocolViolation(problems: readonly NodeProblem[], result: CheckResult): CheckResult {
  const told = problems.map(({ kind, message, details }) => ({
    name: kind,
    explanation: message,
    ...(details === '' ? {} : { drawing: details }),
    events: [],
  }))
  return {
    ...result,
    verdict: 'invalid',
    summary: summaryOf(problems),
    anomalies: [...told, ...result.anomalies],
  }
}

/** Marks `result` as invalid if the fraction of acknowledged calls (`found`) is below the required one (`asked`). */
function available(result: CheckResult, { found, asked }: Availability): CheckResult {
  if (asked === undefined || found >= asked) return result
  const summary = `${percent(found)} of the calls were acknowledged, and ${percent(asked)} are required.`
  const anomaly = { name: 'unavailable', explanation: summary, events: [] }
  return {
    ...result,
    verdict: 'invalid',
    summary: result.verdict === 'invalid' ? result.summary : summary,
    anomalies: [...result.anomalies, anomaly],
  }
}

function summaryOf(problems: readonly NodeProblem[]): string {
  const [first, ...others] = problems
  const more = others.length === 0 ? '' : ` (and ${others.length} more of the kind)`
  return `${first!.message}${more}`
}

/** Formats a fraction as a percentage. It rounds down, so that 100 % means that every call was acknowledged. */
const percent = (part: number): string => `${Math.floor(part * 1_000) / 10} %`

/**
 * Computes the fraction of the calls in a history that were acknowledged. `asked` is the required fraction, or
 * undefined if there is no requirement.
 */
export function availabilityOf({ events }: RecordedHistory, asked: number | undefined): Availability {
  // Exclude `crash` calls: they simulate a client crash, and send no request to a node.
  const { crash: _, ...calls } = callStatistics(events)
  const count = countOf(calls)
  const acknowledged = Object.values(calls).reduce((sum, call) => sum + call.acknowledged, 0)
  return { found: count === 0 ? 0 : acknowledged / count, asked }
}

export const countOf = (calls: Readonly<Record<string, CallStatistics>>): number =>
  Object.values(calls).reduce(
    (sum, { acknowledged, failed, unknown }) => sum + acknowledged + failed + unknown,
    0,
  )
