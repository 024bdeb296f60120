import type { CollectedSpan } from './otlp.ts'
import { ServiceGraph } from './service-graph.ts'

/**
 * How long a client span waits for the called service's span before the call is counted without it. Exporters send
 * spans every five seconds by default.
 */
const WAIT_MS = 15_000
const WAITING_MAX = 10_000

/**
 * Counts calls between services, from spans that arrive in any order. A call is normally counted once both the caller's
 * and the callee's span have arrived. The caller's span alone is enough if the call got no response, or if the callee's
 * span is overdue, as when the callee is not instrumented or was killed.
 */
export class CallCounter {
  readonly #graph = new ServiceGraph()
  /** The client spans of calls that got a response but whose server span has not arrived, with their arrival times. */
  readonly #waiting = new Map<CollectedSpan, number>()
  readonly #countedAlone = new WeakSet<CollectedSpan>()

  get graph(): ServiceGraph {
    this.countOverdue()
    return this.#graph
  }

  /** Counts the calls that a new span completes. `trace` holds the spans of its trace that arrived before it. */
  add(trace: ReadonlyMap<string, CollectedSpan>, span: CollectedSpan): void {
    if (calledBy(span) !== undefined) {
      const isUnanswered = span.error !== undefined && span.details['http.response.status_code'] === undefined
      if (isUnanswered) this.#countAlone(span)
      else this.#waiting.set(span, performance.now())
    }
    const parent = span.parentId === undefined ? undefined : trace.get(span.parentId)
    if (parent !== undefined) this.#countPair(parent, span)
    for (const other of trace.values()) if (other.parentId === span.spanId) this.#countPair(span, other)
  }

  countOverdue(): void {
    const dueMs = performance.now() - WAIT_MS
    for (const [span, sinceMs] of this.#waiting) {
      if (sinceMs > dueMs && this.#waiting.size <= WAITING_MAX) return
      this.#waiting.delete(span)
      this.#countAlone(span)
    }
  }

  #countAlone(span: CollectedSpan): void {
    this.#countedAlone.add(span)
    this.#graph.count({
      from: span.service,
      to: calledBy(span)!,
      ...timesOf(span),
      isError: span.error !== undefined,
    })
  }

  #countPair(from: CollectedSpan, to: CollectedSpan): void {
    this.#waiting.delete(from)
    if (from.service === to.service || this.#countedAlone.delete(from)) return
    // Check the caller's span too: a 404, for example, is not an error in the callee's span, but the call still failed.
    const isError = to.error !== undefined || (calledBy(from) !== undefined && from.error !== undefined)
    this.#graph.count({ from: from.service, to: to.service, ...timesOf(to), isError })
  }
}

const calledBy = ({ details }: CollectedSpan): string | undefined => details['peer.service']

const timesOf = ({ startMs, tookMs }: CollectedSpan) => ({ tookMs, endedMs: startMs + tookMs })
