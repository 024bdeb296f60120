import {
  type Context,
  context,
  INVALID_SPAN_CONTEXT,
  isSpanContextValid,
  type Span,
  type SpanOptions,
  TraceFlags,
  type Tracer,
  trace,
} from '@opentelemetry/api'
import { DureError } from '../../foundation/errors.ts'
import { SUPPRESS_TRACING } from '../own-io.ts'
import { activeContext } from './active-context.ts'
import { RecordedSpan, type Scope } from './recorded-span.ts'
import { SpanBatches } from './span-batches.ts'
import type { TracingHost } from './tracing-host.ts'

/** A handle to the registered tracer. Disposing of it stops tracing, and sends the buffered spans. */
export interface TraceSender extends AsyncDisposable {
  /** Spans that overflowed the buffer, were rejected by the collector, or were unsent when tracing stopped. */
  readonly droppedSpans: number
}

/** Registers Dure's tracer as the global one. Throws `invalid` if the process already has one. */
export function registerTracer(host: TracingHost, service: string): TraceSender {
  const batches = new SpanBatches(host, service)
  const tracers = new Map<string, Tracer>()
  const provider = {
    forceFlush: () => batches.flush(),
    getTracer(name: string): Tracer {
      if (!tracers.has(name)) tracers.set(name, tracerOf({ name, host, ended: (span) => batches.add(span) }))
      return tracers.get(name)!
    },
  }
  if (!trace.setGlobalTracerProvider(provider)) {
    throw new DureError(
      'invalid',
      'cannot send traces, because this process has a tracer already: call sendTraces once, and not together with an OpenTelemetry SDK',
    )
  }
  const ownsContext = context.setGlobalContextManager(activeContext())
  const stop = host.repeat(() => batches.flushIfIdle())
  let closed: Promise<void> | undefined
  const close = (): Promise<void> => {
    stop()
    trace.disable()
    if (ownsContext) context.disable()
    return batches.close()
  }
  return {
    get droppedSpans() {
      return batches.dropped
    },
    [Symbol.asyncDispose]: () => (closed ??= close()),
  }
}

function tracerOf(scope: Scope): Tracer {
  function startSpan(name: string, options: SpanOptions = {}, above = context.active()): Span {
    if (above.getValue(SUPPRESS_TRACING) === true) return trace.wrapSpanContext(INVALID_SPAN_CONTEXT)
    const parent = options.root ? undefined : parentIn(above)
    // If the parent span is not sampled, record nothing and only propagate its context.
    if (parent !== undefined && !(parent.traceFlags & TraceFlags.SAMPLED))
      return trace.wrapSpanContext(parent)
    return new RecordedSpan(scope, name, options, parent)
  }
  return {
    startSpan,
    startActiveSpan(name: string, ...rest: unknown[]) {
      const run = rest.pop() as (span: Span) => unknown
      const [options, above = context.active()] = rest as [SpanOptions?, Context?]
      const span = startSpan(name, options, above)
      return context.with(trace.setSpan(above, span), run, undefined, span)
    },
  }
}

function parentIn(above: Context) {
  const span = trace.getSpan(above)
  const isValid =
    span instanceof RecordedSpan || (span !== undefined && isSpanContextValid(span.spanContext()))
  return isValid ? span.spanContext() : undefined
}
