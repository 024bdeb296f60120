import { beyondEnd } from '../../ports/event-log/compacted.ts'
import type { EventLog, EventPlace, LogPosition } from '../../ports/event-log/event-log.ts'
import { after, isAtLeast, positionFromText, positionToText } from '../../ports/event-log/position.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { StoredEventLog } from './stored-log/stored-event-log.ts'

/** The cursor of a publish to an external log: the partition, and the offset after the event. */
const PARTIAL = /^(\d{1,5}):(\d{1,15})$/

/** A publisher does not know how far the other partitions of an external log are, so its cursor has its own form. */
export const cursorOfPublish = (log: EventLog, place: EventPlace): string =>
  log instanceof StoredEventLog ? positionToText(after([], place)) : `${place.partition}:${place.offset + 1}`

/** Parses a cursor from the application. Throws `invalid` if it cannot belong to this log. */
export function parseCursor(log: EventLog, cursor: string): LogPosition {
  const partial = PARTIAL.exec(cursor)
  const position = partial
    ? after([], { partition: Number(partial[1]), offset: Number(partial[2]) - 1 })
    : positionFromText(cursor)
  if (log instanceof StoredEventLog && (partial || position.length > 1))
    refuseArgument(
      `the cursor ${cursor} is from Kafka, but these events are in the store`,
      'pass a cursor of this topic, or connect to Kafka',
    )
  return position
}

/** Returns where a reader continues. Throws if it would skip or repeat events. */
export function resumeAt(log: EventLog, topic: string, cursor: string, end: LogPosition): LogPosition {
  const position = parseCursor(log, cursor)
  // The `read` of a stored log makes this check.
  if (log instanceof StoredEventLog) return position
  const isPartial = PARTIAL.test(cursor)
  if (isPartial && Math.max(end.length, position.length) > 1)
    refuseArgument(
      `the cursor ${cursor} is from a publish, and covers only one partition of ${topic}`,
      'continue from the cursor of an event that read has returned, or subscribe a consumer group',
    )
  // Only a published event can be behind an open transaction, and so beyond the end.
  if (!isPartial && !isAtLeast(end, position)) throw beyondEnd(topic, position)
  return position
}
