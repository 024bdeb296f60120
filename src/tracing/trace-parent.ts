import {
  type Context,
  context,
  isSpanContextValid,
  ROOT_CONTEXT,
  type SpanContext,
  trace,
} from '@opentelemetry/api'

const TRACE_PARENT_PATTERN =
  /^(?!ff)[\da-f]{2}-(?!0{32})([\da-f]{32})-(?!0{16})([\da-f]{16})-([\da-f]{2})(?:-.*)?$/

/** The active span as a W3C `traceparent`. Undefined outside a trace. */
export function currentTraceParent(): string | undefined {
  const span = trace.getSpanContext(context.active())
  return span === undefined ? undefined : traceParentOf(span)
}

/** Formats a span as a W3C `traceparent`. Undefined for the invalid span that a no-op tracer creates. */
export function traceParentOf(span: SpanContext): string | undefined {
  if (!isSpanContextValid(span)) return undefined
  return `00-${span.traceId}-${span.spanId}-${span.traceFlags.toString(16).padStart(2, '0')}`
}

/** The id of the trace that a `traceparent` names. */
export const traceIdOf = (traceParent: string | undefined): string | undefined =>
  TRACE_PARENT_PATTERN.exec(String(traceParent))?.[1]

/**
 * Returns a context in which new spans belong to the trace that `traceParent` names. Undefined if the string is not a
 * W3C `traceparent`.
 */
export function contextOfParent(traceParent: string | undefined): Context | undefined {
  if (traceParent === undefined) return undefined
  // Convert to a string first, because a value that was read from the store may be of any type.
  const [, traceId, spanId, flags] = TRACE_PARENT_PATTERN.exec(String(traceParent)) ?? []
  if (traceId === undefined || spanId === undefined) return undefined
  const parent = { traceId, spanId, traceFlags: Number.parseInt(flags!, 16), isRemote: true }
  return trace.setSpanContext(ROOT_CONTEXT, parent)
}
