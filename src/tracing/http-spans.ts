import {
  type Attributes,
  context,
  createContextKey,
  propagation,
  ROOT_CONTEXT,
  type TextMapGetter,
  type TextMapSetter,
  trace,
} from '@opentelemetry/api'
import { fail, inSpan, type OptionalSpan, record, type SpanDescriptor, type Traced } from './in-span.ts'
import { contextOfParent, traceParentOf } from './trace-parent.ts'

/** The context key with which OpenTelemetry's SDK suppresses spans and trace headers. */
const SUPPRESSED = createContextKey('OpenTelemetry SDK Context Key SUPPRESS_TRACING')
const TRACE_PARENT = 'traceparent'

const setter: TextMapSetter<Headers> = { set: (headers, name, value) => headers.set(name, value) }

type Header = (name: string) => string | undefined
const getter: TextMapGetter<Header> = { get: (header, name) => header(name), keys: () => [] }

/** Adds the headers that propagate the trace to the called service. */
export function injectTraceHeaders(span: OptionalSpan, headers: Headers): void {
  const parent = span && traceParentOf(span.spanContext())
  if (span === undefined || parent === undefined) return
  propagation.inject(trace.setSpan(context.active(), span), headers, setter)
  // Also set `traceparent` directly, because the application may have registered no OpenTelemetry propagator.
  headers.set(TRACE_PARENT, parent)
}

/**
 * Calls `send` with OpenTelemetry's automatic instrumentation suppressed, because Dure has already traced the request.
 * A `fetch` instrumentation would add a second `traceparent` header, and receivers then ignore both
 * (open-telemetry/opentelemetry-js-contrib#3711).
 */
export function suppressInstrumentation<Result>(span: OptionalSpan, send: () => Result): Result {
  return span === undefined ? send() : context.with(context.active().setValue(SUPPRESSED, true), send)
}

/**
 * Handles an incoming request in a new span that continues the client's trace. No span is created if one is already
 * active, for example from OpenTelemetry's HTTP instrumentation.
 */
export function inServerSpan<Result>(
  traced: Traced,
  header: Header,
  form: SpanDescriptor,
  run: (span: OptionalSpan) => Promise<Result>,
): Promise<Result> {
  const active = trace.getActiveSpan()
  if (active?.isRecording()) return run(undefined)
  const extracted = propagation.extract(ROOT_CONTEXT, header, getter)
  const above = trace.getSpanContext(extracted) ? extracted : contextOfParent(header(TRACE_PARENT))
  // An ended span of another trace is the one in which the server began to listen, which its requests inherit.
  const isSameTrace =
    above === undefined || trace.getSpanContext(above)?.traceId === active?.spanContext().traceId
  if (active !== undefined && isSameTrace) return run(undefined)
  return above === undefined ? inSpan(traced, form, run) : record(above, form, run)
}

/** Describes the span of an HTTP request. `route` is the method and the path without ids. */
export const requestSpan = (
  kind: 'CLIENT' | 'SERVER',
  method: string,
  route: string,
  attributes: Attributes = {},
): SpanDescriptor => ({ name: route, kind, attributes: { 'http.request.method': method, ...attributes } })

/**
 * Records the HTTP status on a span. `failsFrom` is the lowest status that counts as an error: 400 for a client span,
 * and 500 for a server span.
 */
export function recordStatus(span: OptionalSpan, status: number, failsFrom: 400 | 500): void {
  span?.setAttribute('http.response.status_code', status)
  if (span !== undefined && status >= failsFrom) fail(span, String(status))
}
