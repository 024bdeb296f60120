import { DureError } from '../../../../foundation/errors.ts'
import { counted } from '../../../../foundation/text/counted.ts'
import type { LogPosition } from '../../../../ports/event-log/event-log.ts'
import { countBetween, later, positionToText } from '../../../../ports/event-log/position.ts'
import type { BlockContext } from '../../../core/block-context.ts'
import { errorText } from '../../../core/error-text.ts'
import { logOf } from '../../../core/monitor.ts'
import type { GroupRows } from '../storage/group-rows.ts'

const moveCommand = ({ topic, group }: GroupRows, to: 'start' | 'retained' | 'same'): string =>
  `"dure topic move ${topic} ${group} --to ${to}"`

export class TopicReplacedError extends DureError {
  constructor(rows: GroupRows) {
    super(
      'compacted',
      `the Kafka topic ${rows.topic} was recreated or is on another cluster, so the offsets of the group may skip its events: run ${moveCommand(rows, 'start')} with --kafka and the flag of your store, or ${moveCommand(rows, 'same')} if it is a mirror with the same offsets, and subscribe again`,
    )
  }
}

/** Replaces the advice in a `compacted` error of the log, which is meant for `topic.read`, with that for a group. */
export function stoppedByExpiry(rows: GroupRows, cause: unknown): DureError {
  if (cause instanceof TopicReplacedError) return cause
  const [found] = errorText(cause).split(': read from ')
  const advice = `to go on with the events that are left, run ${moveCommand(rows, 'retained')} with --kafka and the flag of your store, and subscribe again, or subscribe with ifExpired: 'continue'`
  return new DureError('compacted', `${found}: ${advice}`)
}

export function logExpired(
  context: BlockContext,
  where: string,
  from: LogPosition,
  start: LogPosition,
): void {
  const [count, first, next] = [
    countBetween(from, start),
    positionToText(from),
    positionToText(later(from, start)),
  ]
  logOf(context).error(
    { event: 'events-expired', where, count, from: first, to: next },
    `${where}: up to ${counted(count, 'event')} expired before the group handled them, so it continues at position ${next} instead of ${first}`,
  )
}
