import type { EventLog } from '../../ports/event-log/event-log.ts'

/** The name of the stored sequence that holds a topic's events until they are relayed. It is not a valid topic name. */
export const outboxTopic = (topic: string): string => `+${topic}`

/**
 * Wraps an external log so that transactions of the store can publish to it. A transaction appends the event to the
 * outbox in its own commit, and the relay forwards it later.
 */
export function relayedLog(external: EventLog, outbox: EventLog): EventLog {
  const { operation } = outbox
  return {
    guarantees: external.guarantees,
    append: (topic, events, options) => external.append(topic, events, options),
    read: (topic, options) => external.read(topic, options),
    extent: (topic, options) => external.extent(topic, options),
    trim: (topic, before, options) => external.trim(topic, before, options),
    ...(operation !== undefined && {
      operation: (topic, events) => operation(outboxTopic(topic), events),
    }),
  }
}
