import type { EventLog } from '../../ports/event-log/event-log.ts'

/** Where events wait in the store until they are told elsewhere. No topic can be called so. */
export const outboxTopic = (topic: string): string => `+${topic}`

/**
 * A log that lies elsewhere, with a way to publish in a transaction of the store: the event waits there, in the same commit, and a relay passes
 * it on.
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
