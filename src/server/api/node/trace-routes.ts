import * as z from 'zod'
import { rowsOf } from '../../../ports/access/permission.ts'
import {
  diagnose,
  errorSpan,
  failureStatus,
  rootSpan,
  type UsualTimes,
  usualTimes,
} from '../../traces/findings.ts'
import { sortTraces } from '../../traces/merge-responses.ts'
import type { Trace } from '../../traces/trace-collector.ts'
import { serviceGraphJson, traceJson, tracesJson } from '../../traces/traces-json.ts'
import { NotFound } from '../definition.ts'
import { type NodeRoute, nodeRoute } from '../node-route.ts'
import { moment, queryNumber } from '../schemas.ts'

/**
 * The number of spans that are sampled to estimate typical span durations for a list of traces. It is bounded because
 * an open dashboard polls that list.
 */
const SPANS_SAMPLED = 3_000

export const tracesQuery = z.strictObject({
  only: z.enum(['errors']).optional().meta({ description: 'Only traces with an error.' }),
  order: z.enum(['newest', 'slowest', 'worst']).optional().meta({
    description:
      'The sort order (default `newest`). `worst` puts traces with errors first, then the slowest.',
  }),
  limit: queryNumber(1, 1_000, 'Maximum number of traces.').default(20),
  from: moment('Only traces that started after this time, in Unix milliseconds.'),
  to: moment('Only traces that started up to this time.'),
})

export const graphQuery = z.strictObject({
  from: moment(
    'Only calls after this time, in Unix milliseconds. The resolution is 30 seconds, and the last 15 minutes are retained.',
  ),
  to: moment('Only calls up to this time.'),
})

export const traceParams = z.object({
  id: z.string().meta({ pattern: '^[0-9a-f]{1,32}$', description: 'The trace id, or a prefix of it.' }),
})

export const ofTraces = {
  method: 'GET',
  tag: 'traces',
  access: 'view',
  permission: 'view',
  isLocal: true,
} as const

/**
 * Spans hold ids and error messages, which may quote the data of any block. So they need a reader role of their own,
 * although they are not in the store.
 */
export const ofSpans = { ...ofTraces, access: 'read', reads: rowsOf('+trace', '*', 'read') } as const

/** Queries the traces in this node's memory. */
export const traceRoutes: readonly NodeRoute[] = [
  nodeRoute({
    ...ofSpans,
    operationId: 'getTraces',
    path: '/v1/traces',
    summary: 'Lists the retained traces that were sent to this node.',
    query: tracesQuery,
    response: tracesJson,
    handle({ query }, { traces: { collector } }) {
      const shown = chosen(collector.traces, query)
      const traces = shown.map(([, trace]) => trace)
      const usual = usualTimes(traces, collector.ordinary, SPANS_SAMPLED)
      return {
        traces: shown.map(([id, trace]) => summaryOf(id, trace, usual)),
        dropped_spans: collector.dropped,
      }
    },
  }),
  nodeRoute({
    ...ofSpans,
    operationId: 'getTrace',
    path: '/v1/traces/{id}',
    summary: 'Returns a trace with its finding and all its spans, ordered by start time.',
    params: traceParams,
    response: traceJson,
    problems: [404],
    handle({ params }, { traces: { collector } }) {
      const asked = params.id.toLowerCase()
      const found = collector.traces.find(([id]) => id.startsWith(asked))
      if (found === undefined)
        throw new NotFound(`this node has no trace ${JSON.stringify(asked)}; it may have been evicted`)
      const [id, trace] = found
      return { ...summaryOf(id, trace, usualTimes([trace], collector.ordinary)), parts: partsOf(trace) }
    },
  }),
  nodeRoute({
    ...ofTraces,
    operationId: 'getServiceGraph',
    path: '/v1/service-graph',
    summary:
      'Returns the calls between services, from all spans sent to this node, with the most calls first.',
    query: graphQuery,
    response: serviceGraphJson,
    handle: ({ query }, { traces }) => ({ calls: traces.collector.graph.read(query) }),
  }),
]

type Named = readonly [id: string, trace: Trace]

function chosen(
  all: readonly Named[],
  { only, order, limit, from = 0, to = Number.POSITIVE_INFINITY }: z.output<typeof tracesQuery>,
): readonly Named[] {
  const found = all.flatMap((named) => {
    const { startMs, tookMs } = rootSpan(named[1])
    if (startMs <= from || startMs > to) return []
    const error = errorSpan(named[1])?.error ?? null
    return only === undefined || error !== null
      ? [{ named, started_ms: startMs, took_ms: tookMs, error }]
      : []
  })
  return sortTraces(found, order)
    .slice(0, limit)
    .map(({ named }) => named)
}

function summaryOf(id: string, trace: Trace, usual: UsualTimes) {
  const { service, name, startMs, tookMs } = rootSpan(trace)
  const failed = errorSpan(trace)
  const { text, span, parts } = diagnose(trace, usual)
  return {
    trace_id: id,
    service,
    name,
    started_ms: startMs,
    took_ms: tookMs,
    spans: trace.size,
    error: failed === undefined ? null : `${failed.service}, ${failed.name}: ${failed.error}`,
    finding: text,
    finding_parts: parts,
    found_in: span.spanId,
    failure: failed && {
      service: failed.details['peer.service'] ?? failed.service,
      message: failed.error!,
      status: failureStatus(trace, failed),
      started_ms: failed.startMs,
      took_ms: failed.tookMs,
    },
  }
}

const partsOf = (trace: Trace) =>
  [...trace.values()]
    .sort((left, right) => left.startMs - right.startMs)
    .map(({ spanId, parentId, service, name, startMs, tookMs, error, details }) => ({
      span_id: spanId,
      parent_id: parentId ?? null,
      service,
      name,
      started_ms: startMs,
      took_ms: tookMs,
      error: error ?? null,
      details,
    }))
