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
import { described } from '../foundation/described.ts'
import { contextOfParent } from './trace-parent.ts'

/** Whether spans are made outside of a trace, too. Inside of one they always are. */
export interface Traced {
  readonly isTraced?: boolean | undefined
}

/** Undefined where there is no trace. */
export type OptionalSpan = Span | undefined

export interface SpanDescriptor {
  /** Without ids: spans with the same name are counted together. */
  readonly name: string
  readonly kind?: keyof typeof SpanKind
  readonly attributes?: Attributes
}

/** Does a part of what the caller does as a span of its own. `run` is given no span when there is no trace. */
export function inSpan<Result>(
  { isTraced }: Traced,
  form: SpanDescriptor,
  run: (span: OptionalSpan) => Promise<Result>,
): Promise<Result> {
  if (!isTraced && trace.getActiveSpan() === undefined) return run(undefined)
  return record(context.active(), form, run)
}

/**
 * Does work that comes out of the store, or from another process: it belongs to the trace of whoever left it there, and never to that of whoever began the worker.
 */
export function inSpanOf<Result>(
  { isTraced }: Traced,
  parent: string | undefined,
  form: SpanDescriptor,
  run: (span: OptionalSpan) => Promise<Result>,
): Promise<Result> {
  const above = contextOfParent(parent)
  if (!isTraced && above === undefined) return context.with(ROOT_CONTEXT, run, undefined, undefined)
  return record(above ?? ROOT_CONTEXT, form, run)
}

/** Does what may go on for days. Its span tells how it ended; what is done meanwhile is in traces of its own, as one trace would have no end. */
export const withDetachedSpan = <Result>(
  traced: Traced,
  form: SpanDescriptor,
  run: (span: OptionalSpan) => Promise<Result>,
): Promise<Result> =>
  inSpanOf(traced, undefined, form, (span) => context.with(ROOT_CONTEXT, run, undefined, span))

/** Gives a loop a span inside of a trace. The span is never the active one, because the body of the loop is the caller's work. */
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

export function recordError(span: OptionalSpan, error: unknown): void {
  if (span === undefined) return
  span.recordException(error instanceof Error ? error : described(error))
  fail(span, typeOf(error), error instanceof Error ? error.message : described(error))
}

/** `type`: a short word, by which errors are counted. */
export function fail(span: Span, type: string, message?: string): void {
  span.setAttribute('error.type', type)
  span.setStatus({ code: SpanStatusCode.ERROR, ...(message !== undefined && { message }) })
}

function typeOf(error: unknown): string {
  if (!(error instanceof Error)) return typeof error
  const { code } = error as { readonly code?: unknown }
  return typeof code === 'string' ? code : error.name
}
