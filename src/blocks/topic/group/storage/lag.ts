import type { EventLog, LogExtent } from '../../../../ports/event-log/event-log.ts'
import { countBetween, earlier, isBefore, later } from '../../../../ports/event-log/position.ts'
import type { KeyValueStore, ReadOptions } from '../../../../ports/key-value/key-value-store.ts'
import { hasCode } from '../../../core/classify-error.ts'
import type { GroupRows } from './group-rows.ts'
import { StoredProgress } from './stored-progress.ts'

/**
 * The maximum number of events to read when computing the lag. Each slot (virtual partition) of a group has its own
 * offset, so the events between the lowest and the highest offset must be checked one by one.
 */
const EVENTS_MAX = 10_000
/**
 * The maximum number of progress rows (offsets, checkpoints and per-event done markers) to read when computing the lag.
 * A group has more only while a stuck key holds back its offsets. Skipping the extra markers barely changes the result,
 * because a checkpoint also records all but the most recently finished events.
 */
const ROWS_MAX = 10_000

/** The lag of a consumer group. It is computed from the store and the log, so it needs no running member. */
export interface Lag {
  /** The number of unhandled events. It is a lower bound if one key is blocked more than 10,000 events behind. */
  readonly events: number
  /** When the oldest unhandled event was published, in milliseconds since 1970. */
  readonly oldestAtMs: number | undefined
}

type LagOptions = ReadOptions & { readonly eventsMax?: number }

/**
 * Computes a group's lag by comparing its stored progress with the start and end offsets of the log, which the caller
 * has read just before.
 */
export async function lagOf(
  store: KeyValueStore,
  log: EventLog,
  rows: GroupRows,
  extent: LogExtent,
  readOptions: LagOptions = {},
): Promise<Lag> {
  try {
    return await lagWithin(store, log, rows, extent, readOptions)
  } catch (error) {
    if (!hasCode(error, 'compacted')) throw error
    // A trim has removed events since the extent was read.
    const retained = await log.extent(rows.topic)
    if (countBetween(extent.start, retained.start) === 0) throw error
    return lagOf(store, log, rows, retained, readOptions)
  }
}

async function lagWithin(
  store: KeyValueStore,
  log: EventLog,
  rows: GroupRows,
  { start, end }: LogExtent,
  readOptions: LagOptions,
): Promise<Lag> {
  const { eventsMax = EVENTS_MAX, ...options } = readOptions
  const progress = await StoredProgress.read(store, rows, { ...options, limit: ROWS_MAX })
  const first = later(progress.first, start)
  // `last` is the furthest position that any committed offset or checkpoint reaches. An event beyond it is done only if
  // a row marks that single event as done.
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
    // Find the oldest unhandled event. If n events after `last` are done, reading n + 1 events is enough to find it.
    // Kafka's offsets can have gaps, so there the read is bounded only by the end of the log.
    const to = log.guarantees.atomic ? last.map((offset) => offset + doneAfter.length + 1) : end
    for await (const found of log.read(rows.topic, { from: last, to })) {
      oldestAtMs = found.find((event) => !progress.isDone(event))?.timeMs
      if (oldestAtMs !== undefined) break
    }
    // No unhandled event was found, so the lag is zero. The remaining offsets are Kafka transaction markers, not
    // events.
    if (oldestAtMs === undefined) events = 0
  }
  return { events, oldestAtMs }
}
