import type { EventLog } from '../../ports/event-log/event-log.ts'
import { outboxTopic } from '../topic/stored-log/outbox-topic.ts'

/**
 * Wraps an external log so that transactions of the store can publish to it. A transaction appends the event to the
 * outbox in its own commit, and the relay forwards it later.
 */
export function relayedLog(
  external: EventLog,
  outbox: EventLog,
  onPublish?: (topic: string) => void,
): EventLog {
  const { operation } = outbox
  return {
    guarantees: external.guarantees,
    append: (topic, events, options) => external.append(topic, events, options),
    enqueue: external.enqueue,
    history: external.history,
    wasThrottled: external.wasThrottled,
    stallOf: external.stallOf,
    read: (topic, options) => external.read(topic, options),
    extent: (topic, options) => external.extent(topic, options),
    trim: (topic, before, options) => external.trim(topic, before, options),
    retention: external.retention?.bind(external),
    ...(operation !== undefined && {
      operation: (topic, events) => {
        onPublish?.(topic)
        return operation(outboxTopic(topic), events)
      },
    }),
  }
}
