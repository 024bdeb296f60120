import { Latencies } from '../timeline/latencies.ts'
import { CallCounter } from './call-counter.ts'
import type { CollectedSpan, ReadSpan, SentSpan } from './otlp.ts'
import type { ServiceGraph } from './service-graph.ts'
import type { TraceExport } from './trace-export.ts'

/** About 1 kB each. */
const NOTABLE_SPANS_MAX = 15_000
const OTHER_SPANS_MAX = 15_000
const OPEN_SPANS_MAX = 5_000
/** Of the room, after some have made room. */
const LEFT = 0.9
/** A trace with so many spans takes only those that explain it, up to the second number. */
const ANY_SPANS_OF_TRACE_MAX = 1_000
const SPANS_OF_TRACE_MAX = 1_200
const ROUTES_MAX = 1_000
/** Before so many requests of a route nobody knows what is slow there. */
const KNOWN_AFTER = 100

type Exporter = Pick<TraceExport, 'add' | 'isSampled' | 'needsCaller'>

export type Trace = ReadonlyMap<string, CollectedSpan>

type Spans = Map<string, CollectedSpan>

/** Traces up to a number of spans; the oldest make room. */
class TraceBuffer {
  readonly traces = new Map<string, Spans>()
  readonly #spansMax: number
  readonly #onEvicted: (id: string, trace: Spans) => void
  #spans = 0

  constructor(spansMax: number, onEvicted: (id: string, trace: Spans) => void) {
    this.#spansMax = spansMax
    this.#onEvicted = onEvicted
  }

  /** `count`: how many of the spans are new in this room. */
  add(id: string, spans: Spans, count: number): void {
    this.traces.set(id, spans)
    this.#spans += count
    if (this.#spans <= this.#spansMax) return
    // Many at once: a map takes long to find its first entry after others before it were deleted.
    for (const [oldest, trace] of this.traces) {
      if (this.#spans <= this.#spansMax * LEFT) break
      this.remove(oldest)
      this.#onEvicted(oldest, trace)
    }
  }

  remove(id: string): void {
    this.#spans -= this.traces.get(id)?.size ?? 0
    this.traces.delete(id)
  }
}

/**
 * Keeps the newest traces in memory. Those with an error, and those slower than 99 % of their kind, have room of their own: a busy hour does not
 * push them out. So do traces whose root has not ended, because they may turn out to be slow or to fail.
 */
export class TraceCollector {
  readonly #calls = new CallCounter()
  readonly #notable = new TraceBuffer(NOTABLE_SPANS_MAX, (_, { size }) => (this.dropped += size))
  readonly #others = new TraceBuffer(OTHER_SPANS_MAX, (_, { size }) => (this.dropped += size))
  /** A root may never come: its process died, or sends its spans elsewhere. */
  readonly #open = new TraceBuffer(OPEN_SPANS_MAX, (id, trace) => this.#others.add(id, trace, trace.size))
  /** How long the first spans of traces take. */
  readonly #routes = new Map<string, Latencies>()
  readonly #export: Exporter | undefined
  received = 0
  /** Spans that are not kept any more, or never were. */
  dropped = 0

  constructor(passingOn?: Exporter) {
    this.#export = passingOn
  }

  add(spans: readonly ReadSpan[]): void {
    this.received += spans.length
    for (const { span, sent } of spans) this.#add(span, sent)
    this.#calls.countOverdue()
  }

  get graph(): ServiceGraph {
    return this.#calls.graph
  }

  /** Room by room, and in each the newest first. */
  get traces(): readonly (readonly [id: string, trace: Trace])[] {
    return [...this.#others.traces, ...this.#open.traces, ...this.#notable.traces].reverse()
  }

  /** The traces that show what is usual, the newest first. Notable ones are left out: they stay longer, and would soon outnumber these. */
  get ordinary(): readonly Trace[] {
    return [...this.#open.traces.values(), ...this.#others.traces.values()].reverse()
  }

  #add(span: CollectedSpan, sent: SentSpan): void {
    const { traceId, spanId } = span
    const before = this.#bufferFor(traceId)
    const trace: Spans = before?.traces.get(traceId) ?? new Map()
    // An exporter that got no answer sends them again.
    if (trace.has(spanId)) return
    if (!hasRoom(trace, span)) {
      this.dropped++
      return
    }
    this.#calls.add(trace, span)
    const room = this.#decide(span, before)
    if (room !== before) before?.remove(traceId)
    trace.set(spanId, span)
    room.add(traceId, trace, room === before ? 1 : trace.size)
    if (this.#export === undefined) return
    span.sent = sent
    if (room === this.#notable || this.#export.isSampled(traceId)) exportSpans(trace, this.#export)
  }

  #bufferFor(id: string): TraceBuffer | undefined {
    if (this.#open.traces.has(id)) return this.#open
    if (this.#others.traces.has(id)) return this.#others
    return this.#notable.traces.has(id) ? this.#notable : undefined
  }

  /** An error decides at once. Otherwise the root decides, and later spans follow it. */
  #decide(span: CollectedSpan, before: TraceBuffer | undefined): TraceBuffer {
    if (this.#isSlow(span) || span.error !== undefined || before === this.#notable) return this.#notable
    return span.parentId === undefined ? this.#others : (before ?? this.#open)
  }

  #isSlow({ parentId, service, name, tookMs }: CollectedSpan): boolean {
    if (parentId !== undefined) return false
    const route = `${service}\0${name}`
    const known = this.#routes.get(route) ?? new Latencies()
    if (this.#routes.size < ROUTES_MAX) this.#routes.set(route, known)
    const isSlow = known.count >= KNOWN_AFTER && known.isAbove(tookMs, 0.99)
    known.add(tookMs)
    return isSlow
  }
}

/** A request ends after its parts, so its span and its error come last: a loop of reads must leave room for them. */
function hasRoom(trace: Trace, { spanId, parentId, error }: CollectedSpan): boolean {
  if (trace.size < ANY_SPANS_OF_TRACE_MAX) return true
  if (trace.size >= SPANS_OF_TRACE_MAX) return false
  if (parentId === undefined || error !== undefined) return true
  for (const other of trace.values()) if (other.parentId === spanId) return true
  return false
}

/** What was not passed on yet: a trace may turn out to matter by its last span. */
function exportSpans(trace: Trace, passingOn: Exporter): void {
  for (const span of trace.values()) {
    if (span.sent === undefined) continue
    const parent = span.parentId === undefined ? undefined : trace.get(span.parentId)
    const caller = parent?.service === span.service ? undefined : parent?.service
    if (!span.awaitsParent || caller !== undefined) passingOn.add({ ...span.sent, caller })
    if (span.parentId !== undefined && parent === undefined && passingOn.needsCaller(span.sent))
      span.awaitsParent = true
    else span.sent = undefined
  }
}
