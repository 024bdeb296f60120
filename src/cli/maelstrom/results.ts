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
 * Quantiles of the propagation delay of a set element or broadcast message. The delay starts when the item is
 * acknowledged or first read, and ends when every read includes it.
 */
export function spreadLatency(run: MaelstromRun): Quantiles | undefined {
  return statisticsOf(run)?.stableLatencyMs as Quantiles | undefined
}
