import { DureError } from '../../foundation/errors.ts'
import { withResolvers } from '../../foundation/with-resolvers.ts'
import type { EventLog, EventPlace, NewEvent } from '../../ports/event-log/event-log.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { aborted, type BlockRuntime } from '../core/block-context.ts'

/** One append takes as many events as wait, up to so many and so large. */
const EVENTS_MAX = 1_000
const BYTES_MAX = 512 << 10
const TIMEOUT_MS = 5_000

export interface PublishOptions extends CallOptions {
  /** However often an event is published under this key within 24 hours, it is published once. */
  readonly idempotencyKey?: string
}

interface Waiting {
  readonly event: NewEvent
  readonly idempotencyKey: string | undefined
  readonly resolve: (place: EventPlace) => void
  readonly reject: (error: unknown) => void
  isSent: boolean
}

/** Appends events in the order in which they come, one append at a time: what comes meanwhile goes together with the next. */
export class Publisher {
  readonly #runtime: BlockRuntime
  readonly #log: EventLog
  readonly #topic: string
  #waiting: Waiting[] = []
  #isSending = false

  constructor(runtime: BlockRuntime, log: EventLog, topic: string) {
    this.#runtime = runtime
    this.#log = log
    this.#topic = topic
  }

  /** Errors: `timeout` and `aborted`, `unknown` once the event left. */
  publish(
    event: NewEvent,
    { timeoutMs = TIMEOUT_MS, signal }: CallOptions,
    idempotencyKey?: string,
  ): Promise<EventPlace> {
    if (signal?.aborted) return Promise.reject(aborted(signal))
    const { promise, resolve, reject } = withResolvers<EventPlace>()
    const waiting: Waiting = { event, idempotencyKey, resolve, reject, isSent: false }
    this.#waiting.push(waiting)
    if (!this.#isSending) void this.#send()
    const giveUp = (code: 'timeout' | 'aborted', message: string): void => {
      this.#waiting = this.#waiting.filter((other) => other !== waiting)
      const outcome = waiting.isSent ? 'unknown' : 'failed'
      reject(new DureError(code, message, { outcome, retryable: code === 'timeout' }))
    }
    const timer = this.#runtime.timer(timeoutMs, () =>
      giveUp('timeout', `the event was not published within ${timeoutMs} ms`),
    )
    const abort = (): void => giveUp('aborted', 'the signal of this call was aborted')
    signal?.addEventListener('abort', abort, { once: true })
    return promise.finally(() => {
      timer.cancel()
      signal?.removeEventListener('abort', abort)
    })
  }

  async #send(): Promise<void> {
    this.#isSending = true
    // What is published in one go is appended in one go.
    await undefined
    while (this.#waiting.length > 0) {
      const batch = this.#takeBatch()
      try {
        const places = await this.#append(batch)
        for (const [i, { resolve }] of batch.entries()) resolve(places[i]!)
      } catch (error) {
        for (const { reject } of batch) reject(error)
      }
    }
    this.#isSending = false
  }

  async #append(batch: readonly Waiting[]): Promise<readonly EventPlace[]> {
    const events = batch.map(({ event }) => event)
    const [{ idempotencyKey }] = batch as [Waiting]
    if (idempotencyKey === undefined) return this.#log.append(this.#topic, events)
    return [await this.#log.appendOnce!(this.#topic, events[0]!, idempotencyKey)]
  }

  /** What has an idempotency key goes alone. */
  #takeBatch(): readonly Waiting[] {
    let bytes = 0
    let count = 0
    for (const { event, idempotencyKey } of this.#waiting) {
      bytes += event.data.length
      const isAlone = idempotencyKey !== undefined
      if (count > 0 && (isAlone || count >= EVENTS_MAX || bytes > BYTES_MAX)) break
      count++
      if (isAlone) break
    }
    const batch = this.#waiting.slice(0, count)
    this.#waiting = this.#waiting.slice(count)
    for (const each of batch) each.isSent = true
    return batch
  }
}
