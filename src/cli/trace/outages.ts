import type { FailureJson, TraceSummary } from '../../server/traces/traces-json.ts'

/** An outage is considered over when the service has had no failure for this long. */
const QUIET_MS = 5_000

/** A client error (4xx other than 429) is a healthy service's refusal. Some spans have a status only in their message. */
const isRefusal = ({ status, message }: FailureJson): boolean =>
  /^status 4(?!29)\d\d$/.test(status === undefined ? message : `status ${status}`)

/** A period of consecutive failures that originated in the same service. */
export interface Outage {
  /** The trace of the first failure, which usually shows the cause best. */
  readonly traceId: string
  readonly first: FailureJson
  untilMs: number
  failures: number
}

/** Finds outages, oldest first. A single failure does not count as one. */
export function outagesIn(traces: readonly Pick<TraceSummary, 'trace_id' | 'failure'>[]): readonly Outage[] {
  const failed = traces
    .flatMap(({ trace_id, failure }) => (failure === undefined ? [] : [{ traceId: trace_id, failure }]))
    .filter(({ failure }) => !isRefusal(failure))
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
