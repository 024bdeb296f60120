import type { EventLog, LogExtent } from '../../ports/event-log/event-log.ts'
import { isAtLeast, isBefore, leaderless, positionToText } from '../../ports/event-log/position.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import type { Checkpoint } from './projection-target.ts'

export const refuseCheckpoint = (found: string): never =>
  refuseArgument(
    `the checkpoint of the projection ${found}`,
    'connect to its original source, or raise the version to rebuild the projection from this one, as after the restore of an older backup',
  )

/**
 * Throws `invalid` if the checkpoint comes from another log, or from events that a restore has undone. Returns the
 * partial extent with which it was compared: a partition without a leader is not checked.
 */
export async function verifyCheckpoint(
  { log, name }: { readonly log: EventLog; readonly name: string },
  { position = [], topic = name, last }: Checkpoint,
): Promise<LogExtent> {
  if (topic !== name) refuseCheckpoint(`belongs to the topic ${topic}, not to ${name}`)
  const { start, end } = await log.extent(name, { allowPartial: true })
  if (!isAtLeast(end, position))
    refuseCheckpoint(`is at ${positionToText(position)}, but ${name} ends at ${positionToText(end)}`)
  if (last === undefined || isBefore(last, start) || leaderless(end).includes(last.partition))
    return { start, end }
  const from = end.with(last.partition, last.offset)
  for await (const [event] of log.read(name, { from, to: end.with(last.partition, last.offset + 1) })) {
    if (event === undefined) continue
    if (event.id !== last.id)
      refuseCheckpoint(`follows the event ${last.id}, but ${name} has the event ${event.id} in its place`)
    if (last.timeMs !== undefined && event.timeMs !== last.timeMs)
      refuseCheckpoint(`follows the event ${last.id}, but ${name} has an event of another time in its place`)
  }
  return { start, end }
}

/**
 * What a checkpoint records of its last event. A Kafka record without an id is named by its offset, so its time
 * identifies it.
 */
export const lastOf = (
  topic: string,
  { partition, offset, id, timeMs }: NonNullable<Checkpoint['last']>,
): Checkpoint['last'] => ({
  partition,
  offset,
  id,
  ...(id === `${topic}:${partition}:${offset}` && { timeMs }),
})
