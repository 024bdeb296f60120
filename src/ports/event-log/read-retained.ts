import { codeOf } from '../../foundation/error-details.ts'
import type { EventLog, LogEvent, LogPosition, ReadLogOptions } from './event-log.ts'
import { countBetween, earlier, later } from './position.ts'

/**
 * Like `log.read`, but a read without a saved cursor starts later if a trim overtakes it before its first event. It
 * skips only events before `end`, the end of the log when `from` was chosen. Each batch comes with the position at which
 * the read started, which a cursor must include for the other partitions.
 */
export async function* readRetained(
  log: EventLog,
  topic: string,
  { end, ...options }: ReadLogOptions & { readonly end: LogPosition },
): AsyncIterable<{ readonly start: LogPosition; readonly events: readonly LogEvent[] }> {
  let start = options.from
  let maySkip = !options.isSavedCursor
  for (;;) {
    try {
      for await (const events of log.read(topic, { ...options, from: start })) {
        maySkip = false
        yield { start, events }
      }
      return
    } catch (error) {
      if (!maySkip || codeOf(error) !== 'compacted') throw error
      const retained = earlier((await log.extent(topic)).start, end)
      if (countBetween(start, retained) === 0) throw error
      start = later(start, retained)
    }
  }
}
