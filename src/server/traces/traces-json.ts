/** One line for each trace. Times are in milliseconds, moments since 1970 by the clock of the service. */
export interface TraceSummary {
  readonly trace_id: string
  /** Where it began, as far as it is known. */
  readonly service: string
  readonly name: string
  readonly started_ms: number
  readonly took_ms: number
  readonly spans: number
  /** Where something failed first, and with what. */
  readonly error: string | null
  /** Where the error began, or where the time went. */
  readonly finding: string
  /** The part that the finding is about. */
  readonly found_in: string
  /** Missing when nothing failed. */
  readonly failure?: FailureJson | undefined
}

/** The part of a trace in which an error began. */
export interface FailureJson {
  /** For a call, the service that was called. */
  readonly service: string
  readonly message: string
  readonly started_ms: number
  readonly took_ms: number
}

/** The answer of `GET /v1/traces`. */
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

/** The answer of `GET /v1/traces/{id}`. */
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

/** The answer of `GET /v1/service-graph`. */
export interface ServiceGraphJson {
  readonly calls: readonly CallsJson[]
}
