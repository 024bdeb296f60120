import { requestJson } from './otlp-json.ts'
import type { RecordedSpan } from './recorded-span.ts'
import type { TracingHost } from './tracing-host.ts'

const BATCH_SPANS = 512
/**
 * The size limit of one export request, in characters. A Dure node accepts 8 MiB, and a character needs up to three
 * bytes.
 */
const BATCH_CHARACTERS = 1 << 20
const WAITING_MAX = 10_000
/**
 * The pause after a failed export request. A request in flight keeps the process alive, so back-to-back retries could
 * keep it from ever exiting.
 */
const PAUSE_MS = 500
/** OTLP allows a retry after these statuses. */
const RETRYABLE = [429, 502, 503, 504]

type EndedSpan = Pick<RecordedSpan, 'scope' | 'json'>

/** Exports ended spans, one request at a time. While the collector is unreachable, they are buffered up to a limit. */
export class SpanBatches {
  readonly #host: TracingHost
  readonly #service: string
  readonly #waiting: EndedSpan[] = []
  #sending = Promise.resolve()
  #flushes = 0
  #isFailing = false
  #isClosed = false
  #failedAttempts = 0
  #pausesUntilMs = 0
  dropped = 0

  constructor(host: TracingHost, service: string) {
    this.#host = host
    this.#service = service
  }

  add(span: RecordedSpan): void {
    if (this.#isClosed) this.dropped++
    else if (this.#waiting.length < 2 * BATCH_SPANS) this.#waiting.push(span)
    else if (this.#waiting.length < WAITING_MAX) this.#waiting.push(serializeSpan(span))
    else if (this.dropped++ === 0)
      this.#host.warn(`${WAITING_MAX} spans are waiting, so further ones are dropped`)
    if (this.#waiting.length >= BATCH_SPANS && !this.#isFailing) this.flushIfIdle()
  }

  flushIfIdle(): void {
    if (this.#flushes === 0 && this.#host.monotonicMs() >= this.#pausesUntilMs) void this.flush()
  }

  /**
   * Sends the spans that have ended so far, without retrying. It gives up at the first failed request, including that
   * of an earlier flush that it is queued behind. It never rejects.
   */
  flush(): Promise<void> {
    this.#flushes++
    const failedBefore = this.#failedAttempts
    this.#sending = this.#sending.then(async () => {
      for (let left = this.#waiting.length; left > 0 && this.#failedAttempts === failedBefore;) {
        const count = await this.#sendBatch().catch((error: Error) => this.#failed(error.message))
        if (count === undefined) {
          this.#failedAttempts++
          this.#pausesUntilMs = this.#host.monotonicMs() + PAUSE_MS
          break
        }
        this.#waiting.splice(0, count)
        left -= count
      }
      this.#flushes--
    })
    return this.#sending
  }

  /** Flushes once more and stops exporting. The remaining spans, and those that end later, count as dropped. */
  async close(): Promise<void> {
    this.#isClosed = true
    await this.flush()
    this.dropped += this.#waiting.splice(0).length
  }

  /**
   * Sends one batch of spans to the collector. Resolves to the number of spans in it, or to undefined if it must be
   * retried.
   */
  async #sendBatch(): Promise<number | undefined> {
    const scopes = new Map<string, string[]>()
    let [count, characters] = [0, 0]
    for (const span of this.#waiting) {
      const json = span.json()
      if (!scopes.has(span.scope.name)) scopes.set(span.scope.name, [])
      scopes.get(span.scope.name)!.push(json)
      characters += json.length
      if (++count === 2 * BATCH_SPANS || characters >= BATCH_CHARACTERS) break
    }
    const status = await this.#host.post(requestJson(this.#service, scopes))
    if (status < 300) this.#isFailing = false
    else {
      this.#failed(`the collector answered ${status}`)
      if (RETRYABLE.includes(status)) return undefined
      this.dropped += count
    }
    return count
  }

  #failed(reason: string): undefined {
    if (!this.#isFailing)
      this.#host.warn(`${reason}: check \`url\` and \`headers\`, and that the collector runs`)
    this.#isFailing = true
  }
}

/**
 * Serializes a span before it is due for export, to limit the buffer's memory. The span's attributes can be of any
 * size, whereas serializing truncates them.
 */
function serializeSpan(span: RecordedSpan): EndedSpan {
  const json = span.json()
  return { scope: span.scope, json: () => json }
}
