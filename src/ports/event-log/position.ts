import { described } from '../../foundation/text/described.ts'
import { refuseArgument } from '../key-value/limits.ts'
import type { EventPlace, LogEvent, LogPosition } from './event-log.ts'

/** Formats a position as the cursor that applications store: the next offset of each partition, joined by dots. */
export const positionToText = (position: LogPosition): string => position.join('.')

/** Parses the result of `positionToText`. Throws `invalid` for any other input. */
export function positionFromText(text: string): LogPosition {
  if (typeof text === 'string' && /^\d{1,15}(?:\.\d{1,15})*$/.test(text)) return text.split('.').map(Number)
  refuseArgument(`the cursor is ${described(text)}`, "pass the cursor of an event, or 'start'")
}

/**
 * Combines two log positions by applying `pick` to each partition's pair of offsets. If one position lacks a partition
 * that was added later, its offset there counts as 0.
 */
function combine(left: LogPosition, right: LogPosition, pick: (...offsets: number[]) => number): LogPosition {
  const [longer, shorter] = left.length < right.length ? [right, left] : [left, right]
  return longer.map((offset, partition) => pick(offset, shorter[partition] ?? 0))
}

/** Returns the per-partition minimum of two positions. */
export const earlier = (left: LogPosition, right: LogPosition): LogPosition => combine(left, right, Math.min)

/** Returns the per-partition maximum of two positions. */
export const later = (left: LogPosition, right: LogPosition): LogPosition => combine(left, right, Math.max)

/** Whether `position` has reached `wanted` in every partition. */
export const isAtLeast = (position: LogPosition, wanted: LogPosition): boolean =>
  wanted.every((offset, partition) => (position[partition] ?? 0) >= offset)

/** The partitions that have no leader, given the end of a partial extent. */
export const leaderless = (end: LogPosition): readonly number[] =>
  [...end.keys()].filter((partition) => end[partition] === Number.POSITIVE_INFINITY)

/** Turns the end of a partial extent into a limit for `read` that excludes the partitions without a leader. */
export const readableEnd = (end: LogPosition): LogPosition =>
  end.map((offset) => (offset === Number.POSITIVE_INFINITY ? 0 : offset))

/** Returns the number of events between two positions. */
export const countBetween = (from: LogPosition, to: LogPosition): number =>
  to.reduce((sum, offset, partition) => sum + Math.max(0, offset - (from[partition] ?? 0)), 0)

/** Returns the position advanced past the given event. It never moves backwards. */
export function after(
  position: LogPosition,
  { partition, offset, nextOffset = offset + 1 }: EventPlace & Pick<LogEvent, 'nextOffset'>,
): LogPosition {
  const next = [...position]
  while (next.length <= partition) next.push(0)
  next[partition] = Math.max(next[partition]!, nextOffset)
  return next
}

export const isBefore = ({ partition, offset }: EventPlace, position: LogPosition): boolean =>
  offset < (position[partition] ?? 0)
