import { utf8 } from '../../foundation/bytes.ts'
import type { LogPosition } from '../../ports/event-log/event-log.ts'
import { countBetween, later } from '../../ports/event-log/position.ts'
import type { KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { hasCode } from '../core/classify-error.ts'
import { decodePosition } from '../topic/group/storage/checkpoint.ts'
import { outboxTopic } from '../topic/stored-log/outbox-topic.ts'
import { StoredEventLog } from '../topic/stored-log/stored-event-log.ts'

export const positionKey = (topic: string): Uint8Array => utf8(`+outbox\0${topic}`)

/** Returns the outbox position up to which a topic's events were relayed, or undefined if none were. */
export async function relayedPosition(
  store: KeyValueStore,
  topic: string,
  options?: ReadOptions,
): Promise<LogPosition | undefined> {
  const found = await store.get(positionKey(topic), options)
  return found.exists ? decodePosition({ key: positionKey(topic), value: found.value }) : undefined
}

/** The events of one topic that wait in the outbox. */
export interface Backlog {
  readonly events: number
  /** When the first of them was published, in milliseconds since 1970. */
  readonly oldestAtMs: number | undefined
  /** The position after the last of them. */
  readonly end: LogPosition
}

/** Reads a topic's backlog. With `before`, it ignores the events from that position on. */
export async function backlogOf(
  store: KeyValueStore,
  topic: string,
  options: ReadOptions,
  before?: LogPosition,
): Promise<Backlog> {
  const outbox = new StoredEventLog(store, options)
  const extent = await outbox.extent(outboxTopic(topic))
  const end = before ?? extent.end
  const from = later(extent.start, (await relayedPosition(store, topic, options)) ?? [])
  let oldestAtMs: number | undefined
  try {
    if (countBetween(from, end) > 0)
      for await (const [event] of outbox.read(outboxTopic(topic), { from, to: [from[0]! + 1] }))
        oldestAtMs = event!.timeMs
  } catch (error) {
    // The relay has just forwarded and removed that event, so it did not wait for long.
    if (!hasCode(error, 'compacted')) throw error
  }
  return { events: countBetween(from, end), oldestAtMs, end }
}
