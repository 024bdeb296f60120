import { utf8 } from '../../foundation/bytes.ts'
import { checksum } from '../../foundation/checksum.ts'
import type { Log } from '../log/log.ts'
import { type SentSpan, toExportRequest } from './otlp.ts'
import { isLinkedByCaller, toZipkinSpan } from './zipkin.ts'

const SEND_EVERY_MS = 1_000
const BATCH_SPANS_MAX = 1_000
/** Limits the backlog while the collector is unreachable. */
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
  #isFailing = false
  readonly #abortController = new AbortController()
  passedOn = 0
  dropped = 0

  constructor({ url, share }: TraceExportOptions, log: Pick<Log, 'warn'>) {
    // Append the default path, as OpenTelemetry exporters do.
    this.#url = url.pathname === '/' ? new URL('/v1/traces', url) : url
    this.#share = share
    this.#log = log
  }

  /** Depends only on the trace id, so all nodes make the same decision. */
  isSampled(traceId: string): boolean {
    return checksum(utf8(traceId)) < this.#share * HASHES
  }

  /** Whether a span must be exported again once its caller is known. Zipkin merges spans with the same id. */
  needsCaller(span: SentSpan): boolean {
    return ZIPKIN.test(this.#url.pathname) && isLinkedByCaller(span)
  }

  add(span: SentSpan): void {
    if (this.#waiting.length >= WAITING_MAX) {
      this.dropped++
      return
    }
    this.#waiting.push(span)
    this.#timer ??= setTimeout(() => void this.#send(), SEND_EVERY_MS).unref()
  }

  /** Makes one attempt to send the pending spans. */
  async close(): Promise<void> {
    clearTimeout(this.#timer)
    const givingUp = setTimeout(() => this.#abortController.abort(), CLOSE_MS)
    if (this.#waiting.length > 0) await this.#send()
    clearTimeout(givingUp)
    clearTimeout(this.#timer)
  }

  async #send(): Promise<void> {
    const spans = this.#waiting.slice(0, BATCH_SPANS_MAX)
    const { isOver, problem } = await this.#post(spans)
    if (isOver) this.#waiting.splice(0, spans.length)
    if (problem === undefined) this.passedOn += spans.length
    else if (isOver) this.dropped += spans.length
    if (problem !== undefined && !this.#isFailing)
      this.#log.warn('traces-not-passed-on', { to: this.#url.origin, problem })
    this.#isFailing = problem !== undefined
    const afterMs = isOver && this.#waiting.length >= BATCH_SPANS_MAX ? 0 : SEND_EVERY_MS
    const isMore = this.#waiting.length > 0
    this.#timer = isMore ? setTimeout(() => void this.#send(), afterMs).unref() : undefined
  }

  async #post(spans: readonly SentSpan[]): Promise<ExportResponse> {
    let body: string
    try {
      body = JSON.stringify(
        ZIPKIN.test(this.#url.pathname) ? spans.map(toZipkinSpan) : toExportRequest(spans),
      )
    } catch (error) {
      // Most fields of a span are not validated on arrival, so encoding can fail.
      return { isOver: true, problem: `a span cannot be written: ${error}` }
    }
    try {
      const response = await fetch(this.#url, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body,
        signal: AbortSignal.any([AbortSignal.timeout(TIMEOUT_MS), this.#abortController.signal]),
      })
      const { ok, status } = response
      const text = await response.text()
      if (ok) return { isOver: true, problem: undefined }
      // Do not retry a client error, which would only be repeated.
      const isOver = status < 500 && status !== 408 && status !== 429
      return { isOver, problem: `${status} ${text.slice(0, 200)}` }
    } catch (error) {
      return { isOver: false, problem: String((error as Error).cause ?? error) }
    }
  }
}

interface ExportResponse {
  /** True if the spans must not be sent again. */
  readonly isOver: boolean
  readonly problem: string | undefined
}
