import type { LogPosition } from '../../ports/event-log/event-log.ts'
import { countBetween } from '../../ports/event-log/position.ts'
import type { KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { hasCode } from '../core/classify-error.ts'
import { outboxTopic } from '../topic/stored-log/outbox-topic.ts'
import { StoredEventLog } from '../topic/stored-log/stored-event-log.ts'
import { RelayProgress } from './relay-progress.ts'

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
  const { position, forwarded } = await RelayProgress.read(store, topic, extent.start[0]!, options)
  const from = [position]
  let oldestAtMs: number | undefined
  try {
    if (countBetween(from, end) > 0)
      for await (const [event] of outbox.read(outboxTopic(topic), { from, to: [position + 1] }))
        oldestAtMs = event!.timeMs
  } catch (error) {
    // The relay has just forwarded and removed that event, so it did not wait for long.
    if (!hasCode(error, 'compacted')) throw error
  }
  // While a partition is behind, the events of the others after `position` have been forwarded. The count may include
  // some that were published after the extent was read, but the event at `position` certainly waits.
  const unforwarded = Math.max(1, extent.end[0]! - forwarded)
  return { events: Math.min(countBetween(from, end), unforwarded), oldestAtMs, end }
}
