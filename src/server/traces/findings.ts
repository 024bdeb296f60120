import type { CollectedSpan } from './otlp.ts'
import type { Trace } from './trace-collector.ts'
import type { FindingParts } from './traces-json.ts'

/** Minimum number of spans with the same name from which their typical duration is estimated. */
const SAMPLES_MIN = 6
const SAMPLES_MAX = 200
/** Tracers round the start of a span to a millisecond, so a child can seem to end just after its parent. */
const END_TOLERANCE_MS = 2

/** Returns the root span of a trace. If the root has not arrived, returns the earliest span whose parent is missing. */
export function rootSpan(trace: Trace): CollectedSpan {
  let first: CollectedSpan | undefined
  // One pass without allocations, because this runs for every trace in a list.
  for (const span of trace.values()) {
    const { parentId, startMs } = span
    if (parentId !== undefined && trace.has(parentId)) continue
    const isAbove = first !== undefined && parentId === undefined && first.parentId !== undefined
    const isAsHigh = (first?.parentId === undefined) === (parentId === undefined)
    if (first === undefined || isAbove || (isAsHigh && startMs < first.startMs)) first = span
  }
  // If the parent links form a cycle, the trace has no root, so fall back to its first span.
  return first ?? trace.values().next().value!
}

/**
 * The span in which the error originated: it failed, and none of its children did. If there are several, the one that
 * ended first.
 */
export function errorSpan(trace: Trace): CollectedSpan | undefined {
  const failed: CollectedSpan[] = []
  for (const span of trace.values()) if (span.error !== undefined) failed.push(span)
  if (failed.length === 0) return undefined
  const above = new Set(failed.map(({ parentId }) => parentId))
  return failed
    .filter(({ spanId }) => !above.has(spanId))
    .sort((left, right) => endMs(left) - endMs(right))[0]
}

/** The span, followed by its ancestors. A set, because parent links may form a cycle. */
function lineage(trace: Trace, span: CollectedSpan): readonly CollectedSpan[] {
  const spans = new Set([span])
  for (const { parentId } of spans) {
    const parent = parentId === undefined ? undefined : trace.get(parentId)
    if (parent !== undefined) spans.add(parent)
  }
  return [...spans]
}

/**
 * The HTTP status that a failure stands for: that of its error, or else that of the request in which it occurred. A
 * job or a saga step that runs after its request has ended is not part of that request.
 */
export function failureStatus(trace: Trace, failed: CollectedSpan): number | undefined {
  for (const span of lineage(trace, failed)) {
    if (endMs(span) + END_TOLERANCE_MS < endMs(failed)) break
    const status = Number(span.details['dure.error.status'] ?? span.details['http.response.status_code'])
    if (Number.isInteger(status)) return status
  }
  return undefined
}

const endMs = ({ startMs, tookMs }: CollectedSpan): number => startMs + tookMs

/**
 * The self time of each span, by id: its duration minus that of its children. Because of clock skew, any part of a
 * child outside its parent is ignored.
 */
function ownTimes(trace: Trace): ReadonlyMap<string, number> {
  const below = new Map<string, CollectedSpan[]>()
  for (const span of trace.values()) {
    if (span.parentId === undefined) continue
    below.getOrInsert(span.parentId, []).push(span)
  }
  return new Map([...trace.values()].map((span) => [span.spanId, ownMs(span, below.get(span.spanId) ?? [])]))
}

function ownMs({ startMs, tookMs }: CollectedSpan, children: readonly CollectedSpan[]): number {
  let own = tookMs
  let coveredMs = startMs
  for (const child of children.toSorted((left, right) => left.startMs - right.startMs)) {
    const from = Math.max(coveredMs, child.startMs)
    const to = Math.min(startMs + tookMs, endMs(child))
    if (to <= from) continue
    own -= to - from
    coveredMs = to
  }
  return own
}

const kindOf = ({ service, name }: CollectedSpan): string => `${service}\0${name}`

export interface Finding {
  /** Says in complete sentences where the error originated or where the time was spent. */
  readonly text: string
  /** The span that the finding is about. */
  readonly span: CollectedSpan
  readonly parts: FindingParts
}

/** Finds the origin of a trace's error, or else the span that exceeds its typical duration the most. */
export function diagnose(trace: Trace, usual: UsualTimes): Finding {
  const failed = errorSpan(trace)
  if (failed !== undefined) {
    const parts = { ...describe(trace, failed), error: failed.error! }
    return { text: `${inWords(parts.subject)} failed: ${parts.error}`, span: failed, parts }
  }
  const found = [...ownTimes(trace)]
    .map(([id, own]) => ({ span: trace.get(id)!, own, usual: usual.get(kindOf(trace.get(id)!)) }))
    .reduce((most, each) => (each.own - (each.usual ?? 0) > most.own - (most.usual ?? 0) ? each : most))
  const parts = {
    ...describe(trace, found.span),
    self_ms: rounded(found.own),
    // A job or a saga step can take longer than the request that started it.
    total_ms: rounded(
      Math.max(rootSpan(trace).tookMs, ...lineage(trace, found.span).map(({ tookMs }) => tookMs)),
    ),
    ...(found.usual !== undefined && { usual_ms: rounded(found.usual) }),
  }
  const usually = parts.usual_ms === undefined ? '' : ` It usually takes ${parts.usual_ms} ms.`
  return {
    text: `${inWords(parts.subject)} took ${parts.self_ms} ms of the total ${parts.total_ms} ms.${usually}`,
    span: found.span,
    parts,
  }
}

/** The typical self time of spans, by service and name. */
export type UsualTimes = ReadonlyMap<string, number>

/**
 * For each service and span name in the traces `shown`, computes the median self time (duration excluding child spans).
 * It samples up to `spansMax` spans from `all`, which must be ordered newest first.
 */
export function usualTimes(
  shown: readonly Trace[],
  all: Iterable<Trace>,
  spansMax = Number.POSITIVE_INFINITY,
): UsualTimes {
  const samples = new Map(
    shown.flatMap((trace) => [...trace.values()].map((span) => [kindOf(span), [] as number[]])),
  )
  let missing = samples.size
  let looked = 0
  for (const trace of all) {
    looked += trace.size
    if (missing === 0 || looked > spansMax) break
    if (![...trace.values()].some((span) => samples.has(kindOf(span)))) continue
    for (const [id, own] of ownTimes(trace)) {
      const known = samples.get(kindOf(trace.get(id)!))
      if (known === undefined || known.length >= SAMPLES_MAX) continue
      if (known.push(own) === SAMPLES_MAX) missing--
    }
  }
  const known = [...samples].filter(([, times]) => times.length >= SAMPLES_MIN)
  return new Map(
    known.map(([kind, times]) => [kind, times.sort((left, right) => left - right)[times.length >> 1]!]),
  )
}

type Subject = FindingParts['subject']

/** What a span stands for. A call between services is recognized from either the caller's or the callee's span. */
function subjectOf(trace: Trace, { service, name, parentId, details }: CollectedSpan): Subject {
  const called = details['peer.service']
  if (called !== undefined) return { name, service: called, caller: service }
  const caller = parentId === undefined ? undefined : trace.get(parentId)?.service
  return { name, service, ...(caller !== undefined && caller !== service && { caller }) }
}

/** Adds the short form of the subject, such as `orders → stock, GET /items/*`. */
function describe(trace: Trace, span: CollectedSpan): { readonly call: string; readonly subject: Subject } {
  const subject = subjectOf(trace, span)
  const { name, service, caller } = subject
  return { call: `${caller === undefined ? '' : `${caller} → `}${service}, ${name}`, subject }
}

const inWords = ({ name, service, caller }: Subject): string =>
  caller === undefined
    ? `The span "${name}" in ${service}`
    : `The call "${name}" from ${caller} to ${service}`

const rounded = (ms: number): number => (ms >= 10 ? Math.round(ms) : Number(ms.toPrecision(2)))
