import { types } from 'node:util'
import {
  type Attributes,
  type AttributeValue,
  type Exception,
  isSpanContextValid,
  type Link,
  type Span,
  type SpanContext,
  SpanKind,
  type SpanOptions,
  type SpanStatus,
  SpanStatusCode,
  type TimeInput,
  TraceFlags,
} from '@opentelemetry/api'
import { attributesJson, COUNT_MAX, stringJson, timeJson } from './otlp-json.ts'
import type { TracingHost } from './tracing-host.ts'

/** The state shared by all spans of one tracer. */
export interface Scope {
  readonly name: string
  readonly host: TracingHost
  readonly ended: (span: RecordedSpan) => void
}

/** A span of OpenTelemetry's API. It ignores changes after its end. */
export class RecordedSpan implements Span {
  readonly scope: Scope
  readonly #context: SpanContext
  readonly #parentId: string | undefined
  readonly #kind: SpanKind
  readonly #startMs: number
  readonly #attributes: Attributes
  #name: string
  #endMs: number | undefined
  #status: SpanStatus | undefined
  #events: string[] | undefined
  #links: string[] | undefined

  constructor(scope: Scope, name: string, options: SpanOptions, parent: SpanContext | undefined) {
    this.scope = scope
    this.#context = {
      traceId: parent?.traceId ?? scope.host.randomHex(32),
      spanId: scope.host.randomHex(16),
      traceFlags: TraceFlags.SAMPLED,
    }
    if (parent?.traceState !== undefined) this.#context.traceState = parent.traceState
    this.#parentId = parent?.spanId
    this.#name = name
    this.#kind = options.kind ?? SpanKind.INTERNAL
    this.#startMs = this.#msOf(options.startTime)
    this.#attributes = { ...options.attributes }
    if (options.links !== undefined) this.addLinks(options.links)
  }

  spanContext(): SpanContext {
    return this.#context
  }

  isRecording(): boolean {
    return this.#endMs === undefined
  }

  setAttribute(key: string, value: AttributeValue): this {
    if (this.isRecording()) this.#attributes[key] = value
    return this
  }

  setAttributes(attributes: Attributes): this {
    if (this.isRecording()) Object.assign(this.#attributes, attributes)
    return this
  }

  updateName(name: string): this {
    if (this.isRecording()) this.#name = name
    return this
  }

  /** Sets the span's status. As OpenTelemetry specifies, `OK` is final, and `UNSET` changes nothing. */
  setStatus(status: SpanStatus): this {
    const isSet = status.code === SpanStatusCode.OK || status.code === SpanStatusCode.ERROR
    if (isSet && this.isRecording() && this.#status?.code !== SpanStatusCode.OK) this.#status = { ...status }
    return this
  }

  addEvent(name: string, attributes?: Attributes | TimeInput, time?: TimeInput): this {
    if (isTime(attributes)) return this.addEvent(name, {}, time ?? attributes)
    this.#events ??= []
    if (this.isRecording() && this.#events.length < COUNT_MAX)
      this.#events.push(
        `{"name":${stringJson(name)},"timeUnixNano":${timeJson(this.#msOf(time))},${attributesJson(attributes)}}`,
      )
    return this
  }

  recordException(exception: Exception, time?: TimeInput): void {
    const error =
      typeof exception === 'object' && exception !== null ? exception : { message: String(exception) }
    const attributes = {
      'exception.type': error.code?.toString() ?? error.name,
      'exception.message': error.message,
      'exception.stacktrace': error.stack,
    }
    this.addEvent('exception', attributes, time)
  }

  addLink({ context, attributes }: Link): this {
    this.#links ??= []
    if (this.isRecording() && this.#links.length < COUNT_MAX && isSpanContextValid(context))
      this.#links.push(`{${idsJson(context)},${attributesJson(attributes)}}`)
    return this
  }

  addLinks(links: Link[]): this {
    for (const link of links) this.addLink(link)
    return this
  }

  end(time?: TimeInput): void {
    if (!this.isRecording()) return
    this.#endMs = Math.max(this.#startMs, this.#msOf(time))
    this.scope.ended(this)
  }

  /** Serializes the ended span as OTLP JSON. OTLP numbers span kinds from 1, whereas the API numbers them from 0. */
  json(): string {
    let json = `{${idsJson(this.#context)},"name":${stringJson(this.#name)},"kind":${(this.#kind | 0) + 1}`
    json += `,"startTimeUnixNano":${timeJson(this.#startMs)},"endTimeUnixNano":${timeJson(this.#endMs!)}`
    if (this.#parentId) json += `,"parentSpanId":"${this.#parentId}"`
    if (this.#events) json += `,"events":[${this.#events}]`
    if (this.#links) json += `,"links":[${this.#links}]`
    if (this.#status)
      json += `,"status":{"code":${this.#status.code},"message":${stringJson(this.#status.message ?? '')}}`
    return `${json},${attributesJson(this.#attributes)}}`
  }

  #msOf(time: TimeInput | undefined): number {
    const { host } = this.scope
    if (time === undefined) return host.nowMs()
    if (Array.isArray(time)) return time[0] * 1e3 + time[1] / 1e6
    // OpenTelemetry's API accepts a time as milliseconds since either the Unix epoch or the start of the process. A
    // value that does not exceed the process's uptime is the latter.
    const agoMs = host.monotonicMs() - Number(time)
    return agoMs >= 0 ? host.nowMs() - agoMs : Number(time)
  }
}

const isTime = (given: unknown): given is TimeInput =>
  typeof given === 'number' || Array.isArray(given) || types.isDate(given)

const idsJson = ({ traceId, spanId }: SpanContext): string => `"traceId":"${traceId}","spanId":"${spanId}"`
