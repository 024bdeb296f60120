import { requestJson } from './otlp-json.ts'
import type { RecordedSpan } from './recorded-span.ts'
import type { TracingHost } from './tracing-host.ts'

const BATCH_SPANS = 512
/** A node takes 8 MiB, and a character needs up to three bytes. */
const BATCH_CHARACTERS = 1 << 20
const WAITING_MAX = 10_000
/** OTLP allows another try after these statuses. */
const RETRYABLE = [429, 502, 503, 504]

/** Sends ended spans, one request at a time. While the collector is away, they wait up to a limit. */
export class SpanBatches {
  readonly #host: TracingHost
  readonly #service: string
  readonly #waiting: RecordedSpan[] = []
  #sending = Promise.resolve()
  #flushes = 0
  #isFailing = false
  dropped = 0

  constructor(host: TracingHost, service: string) {
    this.#host = host
    this.#service = service
  }

  add(span: RecordedSpan): void {
    if (this.#waiting.length < WAITING_MAX) this.#waiting.push(span)
    else if (this.dropped++ === 0)
      this.#host.warn(`${WAITING_MAX} spans are waiting, so further ones are dropped`)
    if (this.#waiting.length >= BATCH_SPANS && !this.#isFailing) this.flushIfIdle()
  }

  flushIfIdle(): void {
    if (this.#flushes === 0) void this.flush()
  }

  /** Tries once to send the spans that have ended so far. It never rejects. */
  flush(): Promise<void> {
    this.#flushes++
    this.#sending = this.#sending.then(async () => {
      for (let left = this.#waiting.length; left > 0; ) {
        const count = await this.#sendBatch().catch((error: Error) => this.#failed(error.message))
        if (count === undefined) break
        this.#waiting.splice(0, count)
        left -= count
      }
      this.#flushes--
    })
    return this.#sending
  }

  /** Resolves to the number of spans that need no further try. */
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
