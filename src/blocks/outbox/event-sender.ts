import { errorDetails } from '../../foundation/error-details.ts'
import { DureError } from '../../foundation/errors.ts'
import { isCausedByCredentials } from '../../ports/event-log/credentials-error.ts'
import type { EventLog, LogEvent, NewEvent } from '../../ports/event-log/event-log.ts'
import { RefusedEventsError } from '../../ports/event-log/refused-events.ts'
import type { BlockContext } from '../core/block-context.ts'
import { type Claim, comparisonsOf } from '../core/claim/claim.ts'
import { hasCode } from '../core/classify-error.ts'
import { errorText } from '../core/error-text.ts'
import { reportTrouble } from '../core/monitor.ts'
import { encodeDeadLetter } from '../topic/group/storage/stored-dead-letter.ts'
import { outboxDeadLetterKey } from '../topic/outbox-dead-letters.ts'

const WHERE = 'outbox'

/** The external log forbids this process to publish to a topic, as opposed to a missing role in the store. */
export class TopicForbidden extends Error {}

/** Appends events of the outbox to the external log. An event that the log refuses permanently becomes a dead letter. */
export class EventSender {
  readonly #context: BlockContext
  readonly #external: EventLog
  readonly #leadership: Claim

  constructor(context: BlockContext, external: EventLog, leadership: Claim) {
    this.#context = context
    this.#external = external
    this.#leadership = leadership
  }

  /** The number of partitions that can fail separately. */
  async partitionCount(topic: string): Promise<number> {
    try {
      return (await this.#external.partitioner?.countOf(topic)) ?? 1
    } catch (error) {
      // The log refuses the topic's name. It will refuse each event too, which makes it a dead letter.
      if (hasCode(error, 'invalid')) return 1
      throw toRelayError(error, topic)
    }
  }

  partitionOf({ key }: LogEvent, count: number): number {
    return this.#external.partitioner?.partitionOf(key, count) ?? 0
  }

  /** Returns false if the leadership was lost before the refused events were stored. */
  async send(topic: string, events: readonly LogEvent[]): Promise<boolean> {
    for (const refusal of await this.#appendOrRefuse(topic, events))
      if (!(await this.#deadLetter(topic, refusal))) return false
    return true
  }

  /** Appends the events that the log accepts, and returns those that it refuses permanently. */
  async #appendOrRefuse(topic: string, events: readonly LogEvent[]): Promise<readonly Refusal[]> {
    try {
      await this.#append(topic, events)
      return []
    } catch (error) {
      if (error instanceof RefusedEventsError)
        return error.outcomes.flatMap((outcome, i) =>
          outcome instanceof DureError ? [{ event: events[i]!, error: outcome }] : [],
        )
      if (!hasCode(error, 'invalid')) throw toRelayError(error, topic)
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

function toRelayError(error: unknown, topic: string): unknown {
  // This process can publish nothing, so its relay has failed.
  if (isCausedByCredentials(error))
    return new DureError('unavailable', errorText(error), { cause: error, retryable: true })
  return hasCode(error, 'forbidden') ? new TopicForbidden(topic, { cause: error }) : error
}

interface Refusal {
  readonly event: LogEvent
  readonly error: unknown
}

const toNewEvent = ({ id, key, timeMs, data, trace, headers }: NewEvent): NewEvent => ({
  id,
  key,
  timeMs,
  data,
  ...(trace !== undefined && { trace }),
  ...(headers && { headers }),
})
