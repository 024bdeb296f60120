import type { FailureJson, TraceSummary } from '../../server/traces/traces-json.ts'

/** A service without a failure for this long has recovered. */
const QUIET_MS = 5_000
/** The service answered, and the request was wrong. */
const WRONG_REQUEST = /^status 4(?!29)\d\d$/

/** A time in which one failure after another began at the same service. */
export interface Outage {
  /** The trace of the first failure, which tells the cause better than those that follow. */
  readonly traceId: string
  readonly first: FailureJson
  untilMs: number
  failures: number
}

/** The oldest first. A failure that stands alone is no outage. */
export function outagesIn(traces: readonly Pick<TraceSummary, 'trace_id' | 'failure'>[]): readonly Outage[] {
  const failed = traces
    .flatMap(({ trace_id, failure }) => (failure === undefined ? [] : [{ traceId: trace_id, failure }]))
    .filter(({ failure }) => !WRONG_REQUEST.test(failure.message))
    .sort((left, right) => left.failure.started_ms - right.failure.started_ms)
  const outages: Outage[] = []
  const latest = new Map<string, Outage>()
  for (const { traceId, failure } of failed) {
    let outage = latest.get(failure.service)
    if (outage === undefined || failure.started_ms > outage.untilMs + QUIET_MS) {
      outage = { traceId, first: failure, untilMs: 0, failures: 0 }
      latest.set(failure.service, outage)
      outages.push(outage)
    }
    outage.untilMs = Math.max(outage.untilMs, failure.started_ms + failure.took_ms)
    outage.failures++
  }
  return outages.filter(({ failures }) => failures > 1)
}
