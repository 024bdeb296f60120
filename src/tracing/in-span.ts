import {
  type Attributes,
  type Context,
  context,
  ROOT_CONTEXT,
  type Span,
  SpanKind,
  SpanStatusCode,
  trace,
} from '@opentelemetry/api'
import { fieldOf } from '../foundation/error-details.ts'
import { handlerScopes } from '../foundation/handler-scope.ts'
import { described } from '../foundation/text/described.ts'
import { contextOfParent } from './trace-parent.ts'

/** `isTraced` makes operations start a new trace when none is active. Inside a trace, they always create spans. */
export interface Traced {
  readonly isTraced?: boolean | undefined
}

/** Lets a test runtime know which handlers of the application are running. */
export interface HandlerObserver {
  readonly observeHandler?: <Result>(handler: SpanDescriptor, run: () => Promise<Result>) => Promise<Result>
}

/** A span, or undefined if the operation is not being traced. */
export type OptionalSpan = Span | undefined

export interface SpanDescriptor {
  /** The span's name. It must not contain IDs, because spans are aggregated by name. */
  readonly name: string
  readonly kind?: keyof typeof SpanKind
  readonly attributes?: Attributes
}

/**
 * Calls `run` in a child span of the active span. Outside a trace, it starts a new trace if `isTraced` is set, and
 * otherwise calls `run` without a span.
 */
export function inSpan<Result>(
  { isTraced }: Traced,
  form: SpanDescriptor,
  run: (span: OptionalSpan) => Promise<Result>,
): Promise<Result> {
  if (!isTraced && trace.getActiveSpan() === undefined) return run(undefined)
  return record(context.active(), form, run)
}

/**
 * Runs background work, such as a job, in a span under `parent`: the W3C `traceparent` recorded when the work was
 * created. Any trace that was active when the worker started is ignored. The call gets its own handler scope. If `form`
 * is a function, it is called only when a span or an observer needs it.
 */
export function inSpanOf<Result>(
  { isTraced, runtime }: Traced & { readonly runtime?: HandlerObserver },
  parent: string | undefined,
  form: SpanDescriptor | (() => SpanDescriptor),
  run: (span: OptionalSpan) => Promise<Result>,
): Promise<Result> {
  if (runtime?.observeHandler !== undefined)
    return runtime.observeHandler(descriptorOf(form), () => inSpanOf({ isTraced }, parent, form, run))
  const above = contextOfParent(parent)
  return handlerScopes.run({}, () => {
    if (!isTraced && above === undefined) return context.with(ROOT_CONTEXT, run, undefined, undefined)
    return record(above ?? ROOT_CONTEXT, descriptorOf(form), run)
  })
}

const descriptorOf = (form: SpanDescriptor | (() => SpanDescriptor)): SpanDescriptor =>
  typeof form === 'function' ? form() : form

/**
 * Runs long-lived work in a span that records only its outcome. Operations inside `run` start their own traces instead
 * of becoming child spans, because that one trace could keep growing for days.
 */
export const withDetachedSpan = <Result>(
  traced: Traced,
  form: SpanDescriptor,
  run: (span: OptionalSpan) => Promise<Result>,
): Promise<Result> =>
  inSpanOf({ isTraced: traced.isTraced }, undefined, form, (span) =>
    context.with(ROOT_CONTEXT, run, undefined, span),
  )

/**
 * If a trace is active, records a span for the whole iteration over `items`. That span is not made active, so spans
 * created in the caller's loop body do not become its children.
 */
export function inSpanOfLoop<Item>(name: string, items: AsyncIterable<Item>): AsyncIterable<Item> {
  return trace.getActiveSpan() === undefined ? items : recordLoop(context.active(), name, items)
}

async function* recordLoop<Item>(
  above: Context,
  name: string,
  items: AsyncIterable<Item>,
): AsyncGenerator<Item> {
  const span = trace.getTracer('dure').startSpan(name, {}, above)
  let count = 0
  try {
    for await (const item of items) {
      count++
      yield item
    }
  } catch (error) {
    recordError(span, error)
    throw error
  } finally {
    span.setAttribute('dure.entries', count).end()
  }
}

export async function record<Result>(
  above: Context,
  { name, kind = 'INTERNAL', attributes = {} }: SpanDescriptor,
  run: (span: Span) => Promise<Result>,
): Promise<Result> {
  const span = trace.getTracer('dure').startSpan(name, { kind: SpanKind[kind], attributes }, above)
  try {
    return await context.with(trace.setSpan(above, span), run, undefined, span)
  } catch (error) {
    recordError(span, error)
    throw error
  } finally {
    span.end()
  }
}

/** `thrown` is the original value, if `error` is a copy of it. */
export function recordError(span: OptionalSpan, error: unknown, thrown: unknown = error): void {
  if (span === undefined) return
  // HTTP frameworks and clients name this field either way. A 4xx status distinguishes a refusal from an outage.
  const status = fieldOf(thrown, 'status') ?? fieldOf(thrown, 'statusCode')
  if (typeof status === 'number' && status >= 400 && status < 600)
    span.setAttribute('dure.error.status', status)
  span.recordException(error instanceof Error ? error : described(error))
  fail(span, typeOf(error), error instanceof Error ? error.message : described(error))
}

/** Marks the span as failed. `type` is a short word by which errors are aggregated. */
export function fail(span: Span, type: string, message?: string): void {
  span.setAttribute('error.type', type)
  span.setStatus({ code: SpanStatusCode.ERROR, ...(message !== undefined && { message }) })
}

function typeOf(error: unknown): string {
  if (!(error instanceof Error)) return typeof error
  const { code } = error as { readonly code?: unknown }
  return typeof code === 'string' ? code : error.name
}
