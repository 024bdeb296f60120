import type { EventLog, LogExtent } from '../../../ports/event-log/event-log.ts'
import { countBetween, earlier, isBefore, later } from '../../../ports/event-log/position.ts'
import type { KeyValueStore, ReadOptions } from '../../../ports/key-value/key-value-store.ts'
import type { GroupRows } from './group-rows.ts'
import { StoredProgress } from './stored-progress.ts'

/** Events that are read, at most, in order to count: what one slot has not done, while the others are far ahead of it. */
const EVENTS_MAX = 10_000
/** A group has more progress rows than this only behind a blocked key, where a checkpoint covers all but the latest. */
const ROWS_MAX = 10_000

/** How far a group is behind, as the store and the log tell it: also while no member is there. */
export interface Lag {
  /** Events that are not done. At least so many, when one key holds up more than 10,000 events behind it. */
  readonly events: number
  /** When the first of them was published. */
  readonly oldestAtMs: number | undefined
}

/** A group at one moment, against what the log had shortly before. */
export async function lagOf(
  store: KeyValueStore,
  log: EventLog,
  rows: GroupRows,
  { start, end }: LogExtent,
  readOptions: ReadOptions & { readonly eventsMax?: number } = {},
): Promise<Lag> {
  const { eventsMax = EVENTS_MAX, ...options } = readOptions
  const progress = await StoredProgress.read(store, rows, { ...options, limit: ROWS_MAX })
  const first = later(progress.first, start)
  // From here on nothing is done but what has a row that says so.
  const last = earlier(later(progress.last, start), end)
  const doneAfter = progress.doneRows.filter((row) => !isBefore(row, last) && isBefore(row, end))
  let events = countBetween(last, end) - doneAfter.length
  let oldestAtMs: number | undefined
  if (countBetween(first, last) > 0) {
    let read = 0
    for await (const found of log.read(rows.topic, { from: first, to: last })) {
      const unfinished = found.filter((event) => !progress.isDone(event))
      events += unfinished.length
      oldestAtMs ??= unfinished[0]?.timeMs
      read += found.length
      if (read >= eventsMax) break
    }
  }
  if (events > 0 && oldestAtMs === undefined) {
    // Among so many there is one that is not done, unless some offsets hold no event.
    const to = log.guarantees.atomic ? last.map((offset) => offset + doneAfter.length + 1) : end
    for await (const found of log.read(rows.topic, { from: last, to })) {
      oldestAtMs = found.find((event) => !progress.isDone(event))?.timeMs
      if (oldestAtMs !== undefined) break
    }
    // In Kafka the marks of transactions take offsets, and are no events.
    if (oldestAtMs === undefined) events = 0
  }
  return { events, oldestAtMs }
}
