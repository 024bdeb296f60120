import type { EventLog, LogExtent } from '../../../ports/event-log/event-log.ts'
import { countBetween, earlier, isBefore, later } from '../../../ports/event-log/position.ts'
import type { KeyValueStore, ReadOptions } from '../../../ports/key-value/key-value-store.ts'
import type { GroupRows } from './group-rows.ts'
import { StoredProgress } from './stored-progress.ts'

/** Maximum number of events read to compute the lag. Reading is needed where some slots are ahead of others. */
const EVENTS_MAX = 10_000
/** A group has more progress rows than this only behind a blocked key, where a checkpoint covers all but the latest. */
const ROWS_MAX = 10_000

/** The lag of a consumer group. It is computed from the store and the log, so it needs no running member. */
export interface Lag {
  /** The number of unhandled events. It is a lower bound if one key is blocked more than 10,000 events behind. */
  readonly events: number
  /** When the oldest unhandled event was published, in milliseconds since 1970. */
  readonly oldestAtMs: number | undefined
}

/** Computes the lag from a snapshot of the group's progress, against an extent of the log that was read just before. */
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
  // From this position on, only events with a done row are done.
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
    // One more event than there are done rows must include an unhandled one, unless the offsets have gaps.
    const to = log.guarantees.atomic ? last.map((offset) => offset + doneAfter.length + 1) : end
    for await (const found of log.read(rows.topic, { from: last, to })) {
      oldestAtMs = found.find((event) => !progress.isDone(event))?.timeMs
      if (oldestAtMs !== undefined) break
    }
    // In Kafka, transaction markers occupy offsets but are not events.
    if (oldestAtMs === undefined) events = 0
  }
  return { events, oldestAtMs }
}
