import type { LogEvent, LogPosition } from '../../../ports/event-log/event-log.ts'
import type { Comparison } from '../../../ports/key-value/key-value-store.ts'

/** An unfinished event in the in-memory queue (lane) of its key. */
export interface Entry {
  /** The event. Its `data` is empty or truncated while `isUnloaded` is true. */
  event: LogEvent
  isUnloaded?: boolean
  /**
   * The log position from which to reread this event if it is evicted from memory. All earlier events with the same key
   * are either done or ahead of it in the queue.
   */
  readonly from: LogPosition
  /**
   * For a replayed dead letter, the row that holds it. Such an event is not read from the log, and does not keep the
   * committed offset from advancing.
   */
  readonly replay?: Comparison
  /** The size that the entry counts toward the limit of the buffer. */
  sizeBytes: number
}

/** The range of the log that holds a key's unfinished events that are not in memory. */
export interface Backlog {
  /** The start of the range, inclusive. */
  from: LogPosition
  /** The end of the range, exclusive. */
  to: LogPosition
}

/** Whether `entry` is a replayed dead letter that was published before `other`, and so must be handled first. */
export function overtakes({ event, replay }: Entry, { event: other }: Entry): boolean {
  if (replay === undefined) return false
  return event.partition === other.partition ? event.offset < other.offset : event.timeMs < other.timeMs
}
