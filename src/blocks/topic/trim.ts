import { text } from '../../foundation/bytes.ts'
import { checkNames, FILTER, type Names, noFilters, numberFilter } from '../../foundation/check-names.ts'
import { described } from '../../foundation/text/described.ts'
import type { EventLog, EventPlace, LogExtent, LogPosition } from '../../ports/event-log/event-log.ts'
import { after, countBetween, earlier, later, positionFromText } from '../../ports/event-log/position.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { hasCode } from '../core/classify-error.ts'
import { listNames } from '../core/rows/list-names.ts'
import { appliedByAllProjections } from '../core/rows/projection-checkpoints.ts'
import { parseCursor } from './cursor.ts'
import { GroupRows, SLOTS } from './group/storage/group-rows.ts'
import type { TopicContext } from './topic-context.ts'

/** Selects the events to remove. If both options are set, an event must satisfy both. */
export interface TrimOptions {
  /** Removes events that were published more than this many milliseconds ago. */
  readonly olderThanMs?: number | undefined
  /** Removes events up to and including the one with this cursor. */
  readonly upTo?: string | undefined
}

const names: Names<TrimOptions> = { olderThanMs: numberFilter, upTo: FILTER }

export const checkTrimNames = (options: TrimOptions): void =>
  checkNames('the options of trim', options, names, noFilters('it selects only by "olderThanMs" and "upTo"'))

export type TrimContext = Pick<TopicContext, 'store' | 'log' | 'runtime'>

/** Yields each consumer group with the position before which it has handled all events, capped at `end`. */
export async function* handledByGroups(
  store: KeyValueStore,
  topic: string,
  end: LogPosition,
): AsyncGenerator<{ readonly group: string; readonly before: LogPosition }> {
  for await (const group of listNames(store, `+group\0${topic}\0`)) {
    let before = end
    let slotCount = 0
    for await (const { value } of store.range(new GroupRows(topic, group).positions)) {
      slotCount++
      before = earlier(before, positionFromText(text(value)))
    }
    // A group that lacks offsets for some slots (virtual partitions) is still being created, and may need every event.
    yield { group, before: slotCount < SLOTS ? end.map(() => 0) : before }
  }
}

/** Returns the position before which every group and projection has handled all events, capped at `end`. */
export async function handledByAll(
  store: KeyValueStore,
  topic: string,
  end: LogPosition,
  start?: LogPosition,
): Promise<LogPosition> {
  let before = end
  for await (const handled of handledByGroups(store, topic, end)) before = earlier(before, handled.before)
  return appliedByAllProjections(store, topic, { start, end: before })
}

/** Removes events that every group and projection has handled, and returns how many. */
export async function trimTopic(
  { store, log, runtime }: TrimContext,
  topic: string,
  options: TrimOptions,
  handledBefore = (end: LogPosition, start: LogPosition): Promise<LogPosition> =>
    handledByAll(store, topic, end, start),
): Promise<number> {
  const { olderThanMs, upTo } = options
  if (olderThanMs === undefined && upTo === undefined)
    refuseArgument('trim was called without a limit', 'set olderThanMs, or upTo with a cursor')
  if (olderThanMs !== undefined && !(olderThanMs >= 0))
    refuseArgument(`olderThanMs is ${described(olderThanMs)}`, 'use a number of milliseconds')
  const limit = upTo === undefined ? undefined : parseCursor(log, upTo)
  const { start, end } = await log.extent(topic)
  let before = await handledBefore(limit === undefined ? end : earlier(end, limit), start)
  if (countBetween(start, before) === 0) return 0
  if (olderThanMs !== undefined)
    before = await firstSince(log, topic, { start, end: before }, runtime.clock.wallMs() - olderThanMs)
  await log.trim(topic, before)
  const remaining = await log.extent(topic)
  return remaining.start.reduce((sum, offset, partition) => sum + offset - (start[partition] ?? 0), 0)
}

/** Returns, for each partition, the offset of its first event published at or after `timeMs`, capped at `end`. */
export async function firstSince(
  log: EventLog,
  topic: string,
  { start, end }: LogExtent,
  timeMs: number,
): Promise<LogPosition> {
  let [next, to] = [start, end]
  const onGap = (last: EventPlace): void => void (next = after(next, last))
  scan: while (countBetween(next, to) > 0) {
    try {
      for await (const events of log.read(topic, { from: next, to, onGap })) {
        for (const event of events) {
          next = after(next, event)
          if (event.timeMs < timeMs) continue
          // Stop reading this partition, which has reached the cutoff time. The others may still have older events.
          to = to.with(event.partition, event.offset)
          continue scan
        }
      }
      break
    } catch (error) {
      if (!hasCode(error, 'compacted')) throw error
      // Another process has trimmed the topic meanwhile.
      const retained = (await log.extent(topic)).start
      if (countBetween(next, retained) === 0) throw error
      next = later(next, retained)
    }
  }
  return earlier(next, to)
}
