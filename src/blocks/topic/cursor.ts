import type { EventLog, LogPosition } from '../../ports/event-log/event-log.ts'
import { isAtLeast, positionFromText, positionToText } from '../../ports/event-log/position.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import type { BlockContext } from '../core/block-context.ts'
import { logOf } from '../core/monitor.ts'
import { StoredEventLog } from './stored-log/stored-event-log.ts'

/** Parses a cursor from the application. Throws `invalid` if it cannot belong to this log. */
export function parseCursor(log: EventLog, cursor: string): LogPosition {
  const position = positionFromText(cursor)
  if (log instanceof StoredEventLog && position.length > 1)
    refuseArgument(
      `the cursor ${cursor} is from Kafka, but these events are in the store`,
      'pass a cursor of this topic, or connect to Kafka',
    )
  return position
}

/**
 * Returns where a reader continues, and warns if it would skip or repeat events. Neither is refused, because a correct
 * cursor can look the same: `end` excludes open Kafka transactions, and a reader may have seen only one partition.
 */
export function resumeAt(
  log: EventLog,
  cursor: string,
  end: LogPosition,
  warn?: (message: string) => void,
): LogPosition {
  const position = parseCursor(log, cursor)
  // The end of a stored log is exact, so its `read` refuses a cursor beyond it.
  if (log instanceof StoredEventLog) return position
  const last = position.length - 1
  if (!isAtLeast(end, position))
    warn?.(
      `the cursor ${cursor} is beyond the end, ${positionToText(end)}, so the events up to it are skipped: if it is from another topic or from before a restore, read from 'start'`,
    )
  else if (
    position.findIndex((offset) => offset > 0) === last &&
    end.some((offset, at) => at !== last && offset > 0)
  )
    warn?.(
      `the cursor ${cursor} covers one partition, so the others are read from their first event: continue from a cursor of read, not of publish`,
    )
  return position
}

export function warnOfCursor(context: BlockContext, topic: string, message: string): void {
  const where = `topic ${topic}`
  logOf(context).warnOnce({ event: 'cursor-mismatch', where }, `${where}: ${message}`, `cursor of ${where}`)
}
