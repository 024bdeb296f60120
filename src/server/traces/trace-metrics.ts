import type { Metric } from '../../metrics/metric.ts'
import type { TraceStatistics } from './trace-intake.ts'

const RECEIVED = 'Spans that this node received for storage.'
const DROPPED = 'Spans that were evicted, or exceeded the limit of their trace.'
const EXPORTED = 'Spans that the collector in --traces-to accepted.'
const LOST = 'Spans that could not be exported to the collector in --traces-to.'

/** Counts the spans that were received, dropped and exported. */
export function traceMetrics({
  received,
  dropped,
  passedOn,
  notPassedOn,
}: TraceStatistics): readonly Metric[] {
  const total = (name: string, help: string, value: number | undefined): readonly Metric[] =>
    value === undefined ? [] : [{ name, help, kind: 'counter', value }]
  return [
    ...total('dure_trace_spans_received_total', RECEIVED, received),
    ...total('dure_trace_spans_dropped_total', DROPPED, dropped),
    ...total('dure_trace_spans_passed_on_total', EXPORTED, passedOn),
    ...total('dure_trace_spans_lost_total', LOST, notPassedOn),
  ]
}
