import { DureError } from '../../foundation/errors.ts'
import { withResolvers } from '../../foundation/with-resolvers.ts'
import type { EventLog, EventPlace, NewEvent } from '../../ports/event-log/event-log.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { aborted, type BlockRuntime } from '../core/block-context.ts'
import { collectCurrentTick } from '../core/scheduling.ts'

/** Maximum number of events, and of bytes, in one append. */
const EVENTS_MAX = 1_000
const BYTES_MAX = 512 << 10
const TIMEOUT_MS = 5_000

export interface PublishOptions extends CallOptions {
  /** Deduplicates the event: all calls with the same key within 24 hours publish a single event. */
  readonly idempotencyKey?: string
}

interface PendingEvent {
  readonly event: NewEvent
  readonly idempotencyKey: string | undefined
  readonly resolve: (appended: EventPlace) => void
  readonly reject: (error: unknown) => void
  isSent: boolean
}

/**
 * Appends events in call order, one append at a time. Events that arrive during an append are batched into the next.
 */
export class Publisher {
  readonly #runtime: BlockRuntime
  readonly #log: EventLog
  readonly #topic: string
  #pending: PendingEvent[] = []
  #isSending = false

  constructor(runtime: BlockRuntime, log: EventLog, topic: string) {
    this.#runtime = runtime
    this.#log = log
    this.#topic = topic
  }

  /** Rejects with `timeout` or `aborted`. The outcome of the error is `unknown` if the event was already sent. */
  publish(
    event: NewEvent,
    { timeoutMs = TIMEOUT_MS, signal }: CallOptions,
    idempotencyKey?: string,
  ): Promise<EventPlace> {
    if (signal?.aborted) return Promise.reject(aborted(signal))
    const { promise, resolve, reject } = withResolvers<EventPlace>()
    const pending: PendingEvent = { event, idempotencyKey, resolve, reject, isSent: false }
    this.#pending.push(pending)
    if (!this.#isSending) void this.#send()
    const cancel = (code: 'timeout' | 'aborted', message: string): void => {
      this.#pending = this.#pending.filter((other) => other !== pending)
      const outcome = pending.isSent ? 'unknown' : 'failed'
      reject(new DureError(code, message, { outcome, retryable: code === 'timeout' }))
    }
    const timer = this.#runtime.timer(timeoutMs, () =>
      cancel('timeout', `the event was not published within ${timeoutMs} ms`),
    )
    const abort = (): void => cancel('aborted', 'the signal of this call was aborted')
    signal?.addEventListener('abort', abort, { once: true })
    return promise.finally(() => {
      timer.cancel()
      signal?.removeEventListener('abort', abort)
    })
  }

  async #send(): Promise<void> {
    this.#isSending = true
    // Yield for one microtask, so that events that are published together share one append.
    await collectCurrentTick()
    while (this.#pending.length > 0) {
      const batch = this.#takeBatch()
      try {
        const offsets = await this.#append(batch)
        for (const [i, { resolve }] of batch.entries()) resolve(offsets[i]!)
      } catch (error) {
        for (const { reject } of batch) reject(error)
      }
    }
    this.#isSending = false
  }

  async #append(batch: readonly PendingEvent[]): Promise<readonly EventPlace[]> {
    const events = batch.map(({ event }) => event)
    const [{ idempotencyKey }] = batch as [PendingEvent]
    if (idempotencyKey === undefined) return this.#log.append(this.#topic, events)
    return [await this.#log.appendOnce!(this.#topic, events[0]!, idempotencyKey)]
  }

  /** Takes the next batch from the queue. An event with an idempotency key is always a batch of its own. */
  #takeBatch(): readonly PendingEvent[] {
    let bytes = 0
    let count = 0
    for (const { event, idempotencyKey } of this.#pending) {
      bytes += event.data.length
      const isAlone = idempotencyKey !== undefined
      if (count > 0 && (isAlone || count >= EVENTS_MAX || bytes > BYTES_MAX)) break
      count++
      if (isAlone) break
    }
    const batch = this.#pending.slice(0, count)
    this.#pending = this.#pending.slice(count)
    for (const each of batch) each.isSent = true
    return batch
  }
}
