import { DureError } from '../../../foundation/errors.ts'
import type { LogEvent } from '../../../ports/event-log/event-log.ts'
import { after, isBefore } from '../../../ports/event-log/position.ts'
import { hasCode } from '../../core/classify-error.ts'
import type { TopicContext } from '../topic-context.ts'
import type { Entry } from './lane-entry.ts'
import { skipTrimmed } from './skip-trimmed.ts'
import type { GroupRows } from './storage/group-rows.ts'

export interface MissingEvent {
  readonly error: unknown
  /**
   * True if log compaction has removed the event in favor of a later one with the same key, or a trim that began before
   * the group existed has removed it.
   */
  readonly canSkip: boolean
}

/** Reads one event from the log again. The result is meaningless if `signal` is aborted. */
export async function rereadEvent(
  context: TopicContext,
  rows: GroupRows,
  { event, from: position, replay }: Entry,
  signal: AbortSignal,
): Promise<LogEvent | MissingEvent> {
  const { log } = context
  const { topic } = rows
  const { partition, offset, id } = event
  const to = after(position, event).with(partition, offset + 1)
  const from = to.with(partition, offset)
  try {
    for await (const [found] of log.read(topic, { from, to, signal })) return found!
  } catch (error) {
    if (signal.aborted || !hasCode(error, 'compacted')) throw error
    // A dead letter does not hold back a trim, so a missing replay does not mean that the group was overtaken.
    const start = replay ? undefined : await skipTrimmed(context, rows, { error, from, signal })
    return { error, canSkip: start !== undefined }
  }
  const { start, end } = await log.extent(topic, { signal })
  const isSuperseded = !isBefore(event, start) && isBefore(event, end)
  const message = `event ${id} was removed ${isSuperseded ? 'by compaction ' : ''}before its retry`
  return { error: new DureError('compacted', message), canSkip: isSuperseded }
}
