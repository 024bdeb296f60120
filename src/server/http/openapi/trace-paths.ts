import * as z from 'zod'
import { exportedTraces } from '../../traces/otlp.ts'
import type { ServiceGraphJson, TraceJson, TracesJson } from '../../traces/traces-json.ts'
import { graphQuery, tracesQuery } from '../trace-routes.ts'
import { json, localProblems, pathParameter, queryParameters, schemaOf } from './builders.ts'
import type { Paths } from './openapi.ts'

const tags = ['traces']

const summary = z.object({
  trace_id: z.string(),
  service: z.string().meta({ description: 'Where it began, as far as this node knows.' }),
  name: z.string(),
  started_ms: z.number().meta({ description: 'Since 1970, by the clock of that service.' }),
  took_ms: z.number(),
  spans: z.int(),
  error: z.string().nullable().meta({ description: 'Where something failed first, and with what.' }),
  finding: z.string().meta({ description: 'Where the error began, or where the time went.' }),
  found_in: z.string().meta({ description: 'The `span_id` of the part that the finding is about.' }),
  failure: z
    .object({ service: z.string(), message: z.string(), started_ms: z.number(), took_ms: z.number() })
    .optional()
    .meta({ description: 'The part in which an error began. For a call, `service` is the one called.' }),
})
const traces = z.object({
  traces: z.array(summary),
  dropped_spans: z.int().meta({ description: 'Spans that had to make room, since the node started.' }),
}) satisfies z.ZodType<TracesJson>
const trace = summary.extend({
  parts: z.array(
    z.object({
      span_id: z.string(),
      parent_id: z.string().nullable(),
      service: z.string(),
      name: z.string(),
      started_ms: z.number(),
      took_ms: z.number(),
      error: z.string().nullable(),
      details: z.record(z.string(), z.string()),
    }),
  ),
}) satisfies z.ZodType<TraceJson>
const graph = z.object({
  calls: z.array(
    z.object({
      from: z.string(),
      to: z.string(),
      calls: z.int(),
      errors: z.int(),
      p50_ms: z.number(),
      p99_ms: z.number(),
    }),
  ),
}) satisfies z.ZodType<ServiceGraphJson>
const accepted = z.object({
  partialSuccess: z.object({ rejectedSpans: z.string(), errorMessage: z.string() }).optional(),
})

/** What is read of the spans of one node, and by the page of all nodes. */
const readPaths = (prefix: string, operation: (name: string) => string, whose: string): Paths => ({
  [`${prefix}/traces`]: {
    get: {
      tags,
      operationId: operation('Traces'),
      summary: `What programs have sent to ${whose}, as far as it is kept.`,
      parameters: queryParameters(tracesQuery),
      responses: { 200: json('One line for each trace.', traces), ...localProblems(400) },
    },
  },
  [`${prefix}/traces/{id}`]: {
    parameters: [
      pathParameter('id', 'Of the trace, or how it begins.', { type: 'string', pattern: '^[0-9a-f]{1,32}$' }),
    ],
    get: {
      tags,
      operationId: operation('Trace'),
      summary: 'A trace with all of its spans, and what matters about it.',
      responses: { 200: json('In the order in which they began.', trace), ...localProblems(404) },
    },
  },
  [`${prefix}/service-graph`]: {
    get: {
      tags,
      operationId: operation('ServiceGraph'),
      summary: `Which service calls which, of all spans that ${whose} was sent.`,
      parameters: queryParameters(graphQuery),
      responses: { 200: json('Those with the most calls first.', graph), ...localProblems(400) },
    },
  },
})

export function tracePaths(): Paths {
  const ofNode = readPaths('/v1', (name) => `get${name}`, 'this node')
  return {
    ...ofNode,
    '/v1/traces': {
      ...ofNode['/v1/traces'],
      post: {
        tags,
        operationId: 'addTraces',
        summary: 'Takes spans by OTLP over HTTP, in its JSON encoding, or as protobuf.',
        requestBody: {
          required: true,
          content: { 'application/json': { schema: schemaOf(exportedTraces, 'input') } },
        },
        responses: {
          200: json('Taken, but for those that are named.', accepted),
          ...localProblems(400, 413),
        },
      },
    },
    ...readPaths('/v1/dashboard', (name) => `get${name}OfCluster`, 'any node'),
  }
}
