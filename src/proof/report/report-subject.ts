import type { CheckResult } from '../verify/verdict/verdict.ts'
import type { TestRecord } from '../workloads/run/test-record.ts'
import type { ReportOperation } from './history/report-operation.ts'

/** The input of every section of a report. */
export interface ReportSubject {
  readonly record: TestRecord
  /**
   * The checker's full result, including the witnesses and cycles that `record` keeps only as text. Undefined if it is
   * not available.
   */
  readonly checked: CheckResult | undefined
  readonly operations: readonly ReportOperation[]
  /** The time of the first event. All times on the page are relative to it. */
  readonly startMs: number
  /** Returns the operation whose call or completion is the event with this index. */
  readonly operationOf: (event: number) => ReportOperation | undefined
}

export function reportSubject(
  record: TestRecord,
  checked: CheckResult | undefined,
  operations: readonly ReportOperation[],
): ReportSubject {
  const byEvent = new Map<number, ReportOperation>()
  for (const operation of operations) {
    byEvent.set(operation.call, operation)
    if (operation.end !== undefined) byEvent.set(operation.end, operation)
  }
  const startMs = Math.min(
    (operations[0]?.callNs ?? 0) / 1e6,
    ...record.results.faultSpans.map(({ beginMs }) => beginMs),
  )
  return { record, checked, operations, startMs, operationOf: (event) => byEvent.get(event) }
}
