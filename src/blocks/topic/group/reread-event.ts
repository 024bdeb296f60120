import { DureError } from '../../../foundation/errors.ts'
import type { EventLog, LogEvent } from '../../../ports/event-log/event-log.ts'
import { after, isBefore } from '../../../ports/event-log/position.ts'
import { hasCode } from '../../core/classify-error.ts'
import type { Entry } from './lane-entry.ts'

export interface MissingEvent {
  readonly error: unknown
  /**
   * True if log compaction has removed the event in favor of a later one with the same key; false if it was trimmed.
   */
  readonly isSuperseded: boolean
}

/** Reads one event from the log again. The result is meaningless if `signal` is aborted. */
export async function rereadEvent(
  log: EventLog,
  topic: string,
  { event, from: position }: Entry,
  signal: AbortSignal,
): Promise<LogEvent | MissingEvent> {
  const { partition, offset, id } = event
  const to = after(position, event).with(partition, offset + 1)
  try {
    for await (const [found] of log.read(topic, { from: to.with(partition, offset), to, signal }))
      return found!
  } catch (error) {
    if (signal.aborted || !hasCode(error, 'compacted')) throw error
    return { error, isSuperseded: false }
  }
  const { start, end } = await log.extent(topic, { signal })
  const isSuperseded = !isBefore(event, start) && isBefore(event, end)
  const message = `event ${id} was removed ${isSuperseded ? 'by compaction ' : ''}before its retry`
  return { error: new DureError('compacted', message), isSuperseded }
}
