import type { TraceStatistics } from '../traces/trace-intake.ts'
import type { Metric } from './metric.ts'

const RECEIVED = 'Spans that this node was given to keep.'
const DROPPED = 'Spans that had to make room, or were too many of one trace.'
const EXPORTED = 'Spans that the collector in --traces-to has taken.'
const LOST = 'Spans that the collector in --traces-to should have, and did not take.'

/** What became of the spans that programs sent. */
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
