import * as z from 'zod'
import { groupBy } from '../../foundation/group-by.ts'
import { type Attribute, listOf, textOf } from './attribute-text.ts'

/** A part of a trace, as far as it is kept. */
export interface CollectedSpan {
  readonly traceId: string
  readonly spanId: string
  readonly parentId: string | undefined
  readonly service: string
  readonly name: string
  readonly startMs: number
  readonly tookMs: number
  /** Undefined when it succeeded. */
  readonly error: string | undefined
  /** What tells it from others with its name: ids, names of locks. */
  readonly details: Readonly<Record<string, string>>
  /** As it came, while it may have to be passed on. */
  sent?: SentSpan | undefined
  /** It was passed on before its parent came, and may have to be passed on again with its caller. */
  awaitsParent?: boolean
}

/** A span as it came, with what it came from. */
export interface SentSpan {
  readonly resource: unknown
  readonly scope: unknown
  readonly span: unknown
  /** The service of its parent, when that is another one. */
  readonly caller?: string | undefined
}

export interface ReadSpan {
  readonly span: CollectedSpan
  readonly sent: SentSpan
}

const TEXT_MAX = 300
const DETAILS_MAX = 8
const DETAILS = /^dure\.|^messaging\.message\.id$|^http\.response\.status_code$|^peer\.service$/
const FAILED = 2

const TRACE_ID = /^[\da-f]{32}$/i
const SPAN_ID = /^[\da-f]{16}$/i
const NO_PARENT = '0'.repeat(16)

// Fields that are not needed are passed over, as the protocol wants it.
const attributes = z
  .array(z.object({ key: z.string(), value: z.record(z.string(), z.unknown()).optional() }))
  .optional()

/** `ExportTraceServiceRequest` of OTLP, in its JSON encoding. Spans are checked one by one. */
export const exportedTraces = z.object({
  resourceSpans: z
    .array(
      z.object({
        resource: z.object({ attributes }).optional(),
        scopeSpans: z
          .array(z.object({ scope: z.unknown().optional(), spans: z.array(z.unknown()).optional() }))
          .optional(),
      }),
    )
    .optional(),
})

export type ExportedTraces = z.infer<typeof exportedTraces>

export interface ReadSpans {
  readonly spans: readonly ReadSpan[]
  /** So many spans have no valid id, name or time. */
  readonly rejected: number
}

export function readSpans({ resourceSpans = [] }: ExportedTraces): ReadSpans {
  const spans: ReadSpan[] = []
  let rejected = 0
  for (const { resource, scopeSpans = [] } of resourceSpans) {
    const name = resource?.attributes?.find(({ key }) => key === 'service.name')
    const service = short(textOf(name?.value) || 'unknown')
    for (const { scope, spans: sent = [] } of scopeSpans) {
      for (const each of sent) {
        const span = collected(service, each)
        if (span === undefined) rejected++
        else spans.push({ span, sent: { resource, scope, span: each } })
      }
    }
  }
  return { spans, rejected }
}

/** A request with these spans, as they came. */
export function toExportRequest(spans: readonly SentSpan[]): { readonly resourceSpans: readonly unknown[] } {
  const resources = [...groupBy(spans, ({ resource }) => resource)]
  return {
    resourceSpans: resources.map(([resource, ofResource]) => ({
      resource,
      scopeSpans: [...groupBy(ofResource, ({ scope }) => scope)].map(([scope, ofScope]) => ({
        scope,
        spans: ofScope.map(({ span }) => span),
      })),
    })),
  }
}

/** Undefined for what is no span. Checked by hand: there may be thousands a second. */
function collected(service: string, sent: unknown): CollectedSpan | undefined {
  const fields = (sent ?? {}) as Record<string, unknown>
  const { traceId, spanId, parentSpanId, name, status } = fields
  const start = nanoseconds(fields.startTimeUnixNano)
  const end = nanoseconds(fields.endTimeUnixNano)
  if (typeof traceId !== 'string' || !TRACE_ID.test(traceId)) return undefined
  if (typeof spanId !== 'string' || !SPAN_ID.test(spanId)) return undefined
  const parentId = parentSpanId || NO_PARENT
  if (typeof parentId !== 'string' || !SPAN_ID.test(parentId)) return undefined
  if (typeof name !== 'string' || !(start >= 0) || !(end >= 0)) return undefined
  const all = listOf(fields.attributes)
  const details: Record<string, string> = {}
  for (const { key, value } of all.filter(({ key }) => DETAILS.test(key)).slice(0, DETAILS_MAX))
    details[short(key)] = short(textOf(value))
  const { code, message } = (status ?? {}) as Record<string, unknown>
  return {
    traceId: traceId.toLowerCase(),
    spanId: spanId.toLowerCase(),
    parentId: parentId === NO_PARENT ? undefined : parentId.toLowerCase(),
    service,
    name: short(name),
    startMs: start / 1e6,
    tookMs: Math.max(0, end - start) / 1e6,
    error: code === FAILED ? short((typeof message === 'string' && message) || reasonIn(all)) : undefined,
    details,
  }
}

/** NaN for a value that is no number of 64 bits. */
function nanoseconds(sent: unknown): number {
  const number = typeof sent === 'object' ? Number.NaN : Number(sent)
  return number < 2 ** 64 ? number : Number.NaN
}

/** Failed answers of HTTP have no message, but a status. */
function reasonIn(found: readonly Attribute[]): string {
  const type = textOf(found.find(({ key }) => key === 'error.type')?.value)
  return /^\d{3}$/.test(type) ? `status ${type}` : type || 'no reason was told'
}

/** A copy: a part of a long text would keep all of it. */
const short = (text: string): string =>
  text.length <= TEXT_MAX ? text : Buffer.from(text.slice(0, TEXT_MAX)).toString()
