import { backoffMs, type JitteredBackoff } from '../../foundation/backoff.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { checksum } from '../../foundation/checksum.ts'
import { nodeFetch } from '../../runtime/node/node-fetch.ts'
import type { Log } from '../log/log.ts'
import { type ExportResult, readExportResponse } from './export-response.ts'
import { type SentSpan, toExportRequest } from './otlp.ts'
import { isLinkedByCaller, toZipkinSpan } from './zipkin.ts'

const SEND_EVERY_MS = 1_000
const RETRY_BACKOFF: JitteredBackoff = { firstMs: 1_000, maxMs: 30_000, jitter: 'equal' }
const BATCH_SPANS_MAX = 1_000
/** The maximum number of spans waiting for export. It limits the backlog while the collector is unreachable. */
const WAITING_MAX = 10_000
const TIMEOUT_MS = 10_000
/** How long a stopping node waits for an unresponsive collector. */
const CLOSE_MS = 1_000
const ZIPKIN = /\/api\/v2\/spans\/?$/
const HASHES = 2 ** 32

export interface TraceExportOptions {
  /** The URL of an OpenTelemetry collector, or Zipkin's `/api/v2/spans`. */
  readonly url: URL
  /** The sampling rate for traces that are neither failed nor slow. */
  readonly share: number
}

/** Exports all failed traces, all slow traces, and a sample of the others. */
export class TraceExport {
  readonly #url: URL
  readonly #share: number
  readonly #log: Pick<Log, 'warn'>
  #waiting: SentSpan[] = []
  #timer: NodeJS.Timeout | undefined
  /** The name of the warning logged for the last export request, if any. Used to log a lasting problem only once. */
  #lastEvent: string | undefined
  #retries = 0
  #sending: Promise<void> | undefined
  readonly #abortController = new AbortController()
  passedOn = 0
  dropped = 0

  constructor({ url, share }: TraceExportOptions, log: Pick<Log, 'warn'>) {
    // Append the default path, as OpenTelemetry exporters do.
    this.#url = url.pathname === '/' ? new URL('/v1/traces', url) : url
    this.#share = share
    this.#log = log
  }

  /** Whether a trace belongs to the exported sample. This depends only on the trace id, so all nodes decide alike. */
  isSampled(traceId: string): boolean {
    return checksum(utf8(traceId)) < this.#share * HASHES
  }

  /**
   * Whether a span must be exported again once the calling service is known. This applies only to Zipkin, which merges
   * the two exports because they have the same span id.
   */
  needsCaller(span: SentSpan): boolean {
    return ZIPKIN.test(this.#url.pathname) && isLinkedByCaller(span)
  }

  add(span: SentSpan): void {
    if (this.#waiting.length >= WAITING_MAX) {
      this.dropped++
      return
    }
    this.#waiting.push(span)
    this.#timer ??= this.#sendAfter(SEND_EVERY_MS)
  }

  /** Makes one attempt to send the pending spans. */
  async close(): Promise<void> {
    const givingUp = setTimeout(() => this.#abortController.abort(), CLOSE_MS)
    // Wait for the request in flight, because a concurrent one would send the same spans again.
    if (this.#sending !== undefined) await this.#sending
    clearTimeout(this.#timer)
    if (this.#waiting.length > 0) await this.#send()
    clearTimeout(givingUp)
    clearTimeout(this.#timer)
  }

  #sendAfter(delayMs: number): NodeJS.Timeout {
    return setTimeout(() => {
      this.#sending = this.#send()
    }, delayMs).unref()
  }

  async #send(): Promise<void> {
    const spans = this.#waiting.slice(0, BATCH_SPANS_MAX)
    const result = await this.#post(spans)
    this.#report(result)
    let delayMs: number
    if (result.kind === 'retry') {
      delayMs = result.afterMs ?? backoffMs(RETRY_BACKOFF, this.#retries, Math.random())
      this.#retries++
    } else {
      this.#waiting.splice(0, spans.length)
      this.passedOn += spans.length - result.lost
      this.dropped += result.lost
      this.#retries = 0
      delayMs = this.#waiting.length >= BATCH_SPANS_MAX ? 0 : SEND_EVERY_MS
    }
    this.#timer = this.#waiting.length > 0 ? this.#sendAfter(delayMs) : undefined
    this.#sending = undefined
  }

  #report(result: ExportResult): void {
    const { problem } = result
    const isAccepted = result.kind === 'done' && result.lost === 0
    const event = problem && (isAccepted ? 'trace-collector-warning' : 'traces-not-passed-on')
    if (event && event !== this.#lastEvent) this.#log.warn(event, { to: this.#url.origin, problem })
    this.#lastEvent = event
  }

  async #post(spans: readonly SentSpan[]): Promise<ExportResult> {
    const format = ZIPKIN.test(this.#url.pathname) ? 'zipkin' : 'otlp'
    let body: string
    try {
      body = JSON.stringify(format === 'zipkin' ? spans.map(toZipkinSpan) : toExportRequest(spans))
    } catch (error) {
      // Most fields of a span are not validated on arrival, so encoding can fail.
      return { kind: 'done', lost: spans.length, problem: `a span cannot be written: ${error}` }
    }
    try {
      const headers = { 'content-type': 'application/json' }
      const { signal } = this.#abortController
      const response = await nodeFetch(this.#url.href, { method: 'POST', headers, body, signal }, TIMEOUT_MS)
      return await readExportResponse(response, spans.length, format)
    } catch (error) {
      return { kind: 'retry', problem: String((error as Error).cause ?? error) }
    }
  }
}
