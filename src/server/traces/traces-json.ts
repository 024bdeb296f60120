import * as z from 'zod'
import type { JsonOf } from '../transport/json-of.ts'

/** The responses of the trace routes. */

const call = z.string().meta({ description: 'The services and the name of the span.' })
const subject = z
  .object({
    name: z.string(),
    service: z.string(),
    caller: z.string().optional().meta({ description: 'Set if the span is a call to `service`.' }),
  })
  .meta({ description: 'The values in `call`.' })
const findingParts = z.union([
  z.object({ call, subject, error: z.string() }),
  z.object({
    call,
    subject,
    self_ms: z.number().meta({ description: 'The duration of the span without its children.' }),
    total_ms: z.number(),
    usual_ms: z.number().optional().meta({ description: 'The median `self_ms` of spans with this name.' }),
  }),
])

const summary = z.object({
  trace_id: z.string(),
  service: z
    .string()
    .meta({ description: 'The service in which the trace started, as far as this node knows.' }),
  name: z.string(),
  started_ms: z.number().meta({ description: 'Unix milliseconds, by the clock of that service.' }),
  took_ms: z.number(),
  spans: z.int(),
  error: z.string().nullable().meta({ description: 'The location and message of the first failure.' }),
  finding: z.string().meta({ description: 'Where the error originated, or where the time was spent.' }),
  finding_parts: findingParts.meta({
    description: 'The values in `finding`, for a client that translates it.',
  }),
  found_in: z.string().meta({ description: 'The `span_id` of the span that the finding is about.' }),
  failure: z
    .object({
      service: z.string(),
      message: z.string(),
      status: z
        .int()
        .optional()
        .meta({ description: 'The HTTP status of the error, or else of the request in which it occurred.' }),
      started_ms: z.number(),
      took_ms: z.number(),
    })
    .optional()
    .meta({ description: 'The span in which the error originated. For a call, `service` is the callee.' }),
})

export const tracesJson = z.object({
  traces: z.array(summary),
  dropped_spans: z.int().meta({ description: 'Spans evicted since the node started.' }),
})

export const traceJson = summary.extend({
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
})

export const serviceGraphJson = z.object({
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
})

export type TraceSummary = JsonOf<typeof summary>
export type FindingParts = TraceSummary['finding_parts']
export type FailureJson = NonNullable<TraceSummary['failure']>
export type TracesJson = JsonOf<typeof tracesJson>
export type TraceJson = JsonOf<typeof traceJson>
export type SpanJson = TraceJson['parts'][number]
export type ServiceGraphJson = JsonOf<typeof serviceGraphJson>
export type CallsJson = ServiceGraphJson['calls'][number]
