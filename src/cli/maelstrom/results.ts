import type { MaelstromRun } from '../../proof/maelstrom/run/run-maelstrom-test.ts'
import type { Quantiles } from '../../proof/verify/checks/quantiles.ts'

/** The Maelstrom-specific fields of `results.json` and `--json`. */
export function maelstromResults(run: MaelstromRun) {
  const { availability, messages, messagesPerCall, problems } = run
  return { availability, messages, messagesPerCall, problems, statistics: statisticsOf(run) }
}

/** The checker's statistics, if it has any, such as stable elements or possible sums. */
function statisticsOf({ result }: MaelstromRun): Readonly<Record<string, unknown>> | undefined {
  return (result as { readonly statistics?: Readonly<Record<string, unknown>> }).statistics
}

/**
 * Quantiles of the time from when a set element or broadcast message was acknowledged or first read until every read
 * included it.
 */
export function spreadLatency(run: MaelstromRun): Quantiles | undefined {
  return statisticsOf(run)?.stableLatencyMs as Quantiles | undefined
}
