/**
 * The summary of one trace. Durations are milliseconds, and timestamps are Unix milliseconds by the service's clock.
 */
export interface TraceSummary {
  readonly trace_id: string
  /** The service in which the trace started, as far as is known. */
  readonly service: string
  readonly name: string
  readonly started_ms: number
  readonly took_ms: number
  readonly spans: number
  /** The location and message of the first failure. */
  readonly error: string | null
  /** Where the error originated, or where the time was spent. */
  readonly finding: string
  /** The id of the span in which the error originated, or in which the time was spent. */
  readonly found_in: string
  /** The span in which the trace's error originated. Missing if nothing failed. */
  readonly failure?: FailureJson | undefined
}

/** The span in which an error originated. */
export interface FailureJson {
  /** The service that failed. For a failed call, it is the service that was called. */
  readonly service: string
  readonly message: string
  readonly started_ms: number
  readonly took_ms: number
}

/** The response of `GET /v1/traces`. */
export interface TracesJson {
  readonly traces: readonly TraceSummary[]
  readonly dropped_spans: number
}

export interface SpanJson {
  readonly span_id: string
  readonly parent_id: string | null
  readonly service: string
  readonly name: string
  readonly started_ms: number
  readonly took_ms: number
  readonly error: string | null
  readonly details: Readonly<Record<string, string>>
}

/** The response of `GET /v1/traces/{id}`. */
export interface TraceJson extends TraceSummary {
  readonly parts: readonly SpanJson[]
}

export interface CallsJson {
  readonly from: string
  readonly to: string
  readonly calls: number
  readonly errors: number
  readonly p50_ms: number
  readonly p99_ms: number
}

/** The response of `GET /v1/service-graph`. */
export interface ServiceGraphJson {
  readonly calls: readonly CallsJson[]
}
