import { utf8 } from '../../foundation/bytes.ts'
import { errorDetails } from '../../foundation/error-details.ts'
import { DureError } from '../../foundation/errors.ts'
import { isCausedByCredentials } from '../../ports/event-log/credentials-error.ts'
import type { EventLog, LogEvent, NewEvent } from '../../ports/event-log/event-log.ts'
import { positionToText } from '../../ports/event-log/position.ts'
import { PartialAppendError, RefusedEventsError } from '../../ports/event-log/refused-events.ts'
import type { BlockContext } from '../core/block-context.ts'
import { type Claim, comparisonsOf } from '../core/claim/claim.ts'
import { hasCode } from '../core/classify-error.ts'
import { errorText } from '../core/error-text.ts'
import { reportTrouble } from '../core/monitor.ts'
import { encodeDeadLetter } from '../topic/group/storage/stored-dead-letter.ts'
import { outboxDeadLetterKey } from '../topic/outbox-dead-letters.ts'
import { outboxTopic } from '../topic/stored-log/outbox-topic.ts'
import { StoredEventLog } from '../topic/stored-log/stored-event-log.ts'
import { positionKey, relayedPosition } from './backlog.ts'

const WHERE = 'outbox'
/** Maximum number of events, and of bytes, in one append to the external log. */
const EVENTS_MAX = 500
const BYTES_MAX = 512 << 10

/** The external log forbids this process to publish to a topic, as opposed to a missing role in the store. */
export class TopicForbidden extends Error {}

/** By topic, the events that the external log has accepted from a batch that failed in another partition. */
export type AppendedIds = Map<string, Set<string>>

/**
 * Forwards the events in the outbox to the external log, in commit order, under one leadership. The next leader resumes
 * from the last recorded position.
 *
 * Guarantee: every event is forwarded at least once. An event that was forwarded just before a crash is forwarded
 * again, with the same id. An event that the log refuses permanently becomes a dead letter, and later events continue.
 */
export class Relay {
  readonly #context: BlockContext
  readonly #outbox: EventLog
  readonly #external: EventLog
  readonly #leadership: Claim
  readonly #appended: AppendedIds

  constructor(context: BlockContext, external: EventLog, leadership: Claim, appended: AppendedIds) {
    this.#appended = appended
    this.#context = context
    this.#outbox = new StoredEventLog(context.store)
    this.#external = external
    this.#leadership = leadership
  }

  /** Forwards the events that a topic has now. Once `stopping` has fired, it starts no further batch. */
  async forward(topic: string, stopping: AbortSignal): Promise<void> {
    const { store } = this.#context
    const { signal } = this.#leadership
    const { start, end } = await this.#outbox.extent(outboxTopic(topic), { signal })
    const from = (await relayedPosition(store, topic, { signal })) ?? start
    let batch: LogEvent[] = []
    let sizeBytes = 0
    for await (const events of this.#outbox.read(outboxTopic(topic), { from, to: end, signal })) {
      for (const event of events) {
        sizeBytes += event.data.length
        if (batch.push(event) < EVENTS_MAX && sizeBytes < BYTES_MAX) continue
        if (stopping.aborted || !(await this.#forwardBatch(topic, batch))) return
        batch = []
        sizeBytes = 0
      }
    }
    if (batch.length > 0 && !stopping.aborted) await this.#forwardBatch(topic, batch)
  }

  /** Appends the events to the external log, and records the position. Returns false if the leadership was lost. */
  async #forwardBatch(topic: string, events: readonly LogEvent[]): Promise<boolean> {
    const { store } = this.#context
    const { signal } = this.#leadership
    const unsent = events.filter(({ id }) => !this.#appended.get(topic)?.has(id))
    for (const refusal of await this.#appendOrRefuse(topic, unsent))
      if (!(await this.#deadLetter(topic, refusal))) return false
    const next = [events.at(-1)!.offset + 1]
    // Record how far the events were forwarded, so that the next leader of the relay resumes from there.
    const { committed } = await store.commit({
      comparisons: comparisonsOf(this.#leadership, store),
      operations: [{ kind: 'put', key: positionKey(topic), value: utf8(positionToText(next)) }],
    })
    if (committed) this.#appended.delete(topic)
    if (committed) await this.#outbox.trim(outboxTopic(topic), next, { signal })
    return committed
  }

  /** Appends the events that the log accepts, and returns those that it refuses permanently. */
  async #appendOrRefuse(topic: string, events: readonly LogEvent[]): Promise<readonly Refusal[]> {
    try {
      await this.#append(topic, events)
      return []
    } catch (error) {
      if (error instanceof PartialAppendError) {
        const ids = [...(this.#appended.get(topic) ?? []), ...error.appended.map(({ id }) => id)]
        this.#appended.set(topic, new Set(ids))
      }
      if (error instanceof RefusedEventsError)
        return error.outcomes.flatMap((outcome, i) =>
          outcome instanceof DureError ? [{ event: events[i]!, error: outcome }] : [],
        )
      // This process can publish nothing, so its relay has failed.
      if (isCausedByCredentials(error))
        throw new DureError('unavailable', errorText(error), { cause: error, retryable: true })
      if (hasCode(error, 'forbidden')) throw new TopicForbidden(topic, { cause: error })
      if (!hasCode(error, 'invalid')) throw error
      if (events.length === 1) return [{ event: events[0]!, error }]
      // The external log does not say which event it refuses, so split the batch in half and try each half.
      const half = events.length >> 1
      const first = await this.#appendOrRefuse(topic, events.slice(0, half))
      return [...first, ...(await this.#appendOrRefuse(topic, events.slice(half)))]
    }
  }

  async #append(topic: string, events: readonly LogEvent[]): Promise<void> {
    const { signal } = this.#leadership
    await this.#external.append(topic, events.map(toNewEvent), { signal })
  }

  /**
   * Dead-letters an event that the external log has refused. Call it before advancing the relay's position past the
   * event. It is idempotent, so the batch can be repeated. Returns false if the leadership was lost.
   */
  async #deadLetter(topic: string, { event, error }: Refusal): Promise<boolean> {
    const { store, runtime } = this.#context
    const text = errorText(error)
    const value = encodeDeadLetter({
      event,
      attempts: 1,
      firstError: text,
      error: text,
      errorDetails: errorDetails(error, runtime),
      failedAt: runtime.clock.wallMs(),
    })
    const { committed } = await store.commit({
      comparisons: comparisonsOf(this.#leadership, store),
      operations: [{ kind: 'put', key: outboxDeadLetterKey(topic, event.offset), value }],
    })
    if (!committed) return false
    const summary = `event ${event.id} of topic ${topic} was dead-lettered (see dure dead-letter list +outbox)`
    const fields = { topic, id: event.id, key: event.key }
    reportTrouble(this.#context, undefined, { kind: 'dead-letter', where: WHERE, error, summary, fields })
    return true
  }
}

interface Refusal {
  readonly event: LogEvent
  readonly error: unknown
}

const toNewEvent = ({ id, key, timeMs, data, trace }: NewEvent): NewEvent => ({
  id,
  key,
  timeMs,
  data,
  ...(trace !== undefined && { trace }),
})
