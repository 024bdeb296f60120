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

/** By this key OpenTelemetry's SDK knows that a part of the work makes no spans and sends no headers. */
const SUPPRESSED = createContextKey('OpenTelemetry SDK Context Key SUPPRESS_TRACING')
const TRACE_PARENT = 'traceparent'

const setter: TextMapSetter<Headers> = { set: (headers, name, value) => headers.set(name, value) }

type Header = (name: string) => string | undefined
const getter: TextMapGetter<Header> = { get: (header, name) => header(name), keys: () => [] }

/** Tells the service that is called to which trace it belongs. */
export function injectTraceHeaders(span: OptionalSpan, headers: Headers): void {
  const parent = span && traceParentOf(span.spanContext())
  if (span === undefined || parent === undefined) return
  propagation.inject(trace.setSpan(context.active(), span), headers, setter)
  // An application may have registered no propagator.
  headers.set(TRACE_PARENT, parent)
}

/**
 * Sends a request that has its span and its headers. An instrumentation of `fetch` would append a second `traceparent`, and receivers take two for none
 * (open-telemetry/opentelemetry-js-contrib#3711).
 */
export function suppressInstrumentation<Result>(span: OptionalSpan, send: () => Result): Result {
  return span === undefined ? send() : context.with(context.active().setValue(SUPPRESSED, true), send)
}

/** Answers a request in a span of the caller's trace. Where an instrumentation of HTTP has made one for the request, there is no second one. */
export function inServerSpan<Result>(
  traced: Traced,
  header: Header,
  form: SpanDescriptor,
  run: (span: OptionalSpan) => Promise<Result>,
): Promise<Result> {
  if (trace.getActiveSpan() !== undefined) return run(undefined)
  const extracted = propagation.extract(ROOT_CONTEXT, header, getter)
  const above = trace.getSpanContext(extracted) ? extracted : contextOfParent(header(TRACE_PARENT))
  return above === undefined ? inSpan(traced, form, run) : record(above, form, run)
}

/** `route`: the method and the path without ids. */
export const requestSpan = (
  kind: 'CLIENT' | 'SERVER',
  method: string,
  route: string,
  attributes: Attributes = {},
): SpanDescriptor => ({ name: route, kind, attributes: { 'http.request.method': method, ...attributes } })

/** `failsFrom`: the first status that is an error; for the server a wrong request is none. */
export function recordStatus(span: OptionalSpan, status: number, failsFrom: 400 | 500): void {
  span?.setAttribute('http.response.status_code', status)
  if (span !== undefined && status >= failsFrom) fail(span, String(status))
}
