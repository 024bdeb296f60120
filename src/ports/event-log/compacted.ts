import { DureError } from '../../foundation/errors.ts'
import type { LogPosition } from './event-log.ts'
import { positionToText } from './position.ts'

/** Creates the error for a reader whose next events have been trimmed from the log. */
export const compactedBefore = (topic: string, requested: LogPosition, start: LogPosition): DureError =>
  new DureError(
    'compacted',
    `the topic ${topic} no longer retains the events at position ${positionToText(requested)}; the earliest position is ${positionToText(start)}: read from 'start', and recover the missed events from another source`,
  )

/** Creates the error for a cursor that the log has not reached. Reading from it would skip the next events. */
export const beyondEnd = (topic: string, requested: LogPosition): DureError =>
  new DureError(
    'compacted',
    `the cursor ${positionToText(requested)} is beyond the end of the topic ${topic}, so it belongs to another log or to events lost in a failover or a restore: read from 'start', and skip the ids that you know`,
  )

/** The log has lost events that a reader has returned, and gives their offsets to new events. */
export class LogRolledBack extends DureError {
  constructor(topic: string) {
    super(
      'compacted',
      `the topic ${topic} has lost events that this reader has passed, in a failover or a restore: read from 'start', and skip the ids that you know`,
    )
  }
}
