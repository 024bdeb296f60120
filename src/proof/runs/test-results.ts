import { faultKinds } from '../chaos/nemesis/cluster-under-test.ts'
import type { HistoryEvent } from '../verify/history/event.ts'
import type { CheckResult, Verdict } from '../verify/verdict/verdict.ts'
import { callStatistics, faultSpans } from '../workloads/run/run-statistics.ts'
import type { TestResults } from '../workloads/run/test-record.ts'

export interface CheckedRun {
  readonly verdict: Verdict
  readonly summary: string
  readonly result: CheckResult
  readonly events: readonly HistoryEvent[]
  readonly isInterrupted: boolean
  readonly surprises: readonly string[]
  readonly files: readonly string[]
  readonly unfinished?: string | undefined
  readonly finalFrom?: number | undefined
}

/**
 * Builds the results that are recorded for a run. If a node exited unexpectedly, a `valid` verdict becomes `unknown`,
 * even though the clients' history is correct.
 */
export function testResults(judged: CheckedRun): TestResults {
  const { verdict, summary, result, events, surprises, isInterrupted, files, unfinished, finalFrom } = judged
  const spans = faultSpans(events)
  const struck = spans.filter(({ error }) => error === undefined)
  return {
    verdict: verdict === 'valid' && surprises.length > 0 ? 'unknown' : verdict,
    summary: [summary, ...surprises.map(asSentence)].join(' '),
    anomalies: result.anomalies,
    spent: result.spent,
    isInterrupted,
    files,
    ...(unfinished !== undefined && { unfinished }),
    ...(finalFrom !== undefined && { finalFrom }),
    surprises,
    durationMs: Math.round((events.at(-1)?.timeNs ?? 0) / 1e6),
    calls: callStatistics(events),
    faults: Object.fromEntries(
      faultKinds.flatMap((kind) => {
        const count = struck.filter((span) => span.kind === kind).length
        return count === 0 ? [] : [[kind, count]]
      }),
    ),
    faultSpans: spans,
  }
}

const asSentence = (text: string): string => `${text[0]!.toUpperCase()}${text.slice(1)}.`
