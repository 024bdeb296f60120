import type { EventLog, LogEvent, LogExtent, LogPosition } from '../../../../ports/event-log/event-log.ts'
import { after, countBetween, earlier, isBefore, later } from '../../../../ports/event-log/position.ts'
import type { KeyValueStore, ReadOptions } from '../../../../ports/key-value/key-value-store.ts'
import { hasCode } from '../../../core/classify-error.ts'
import type { GroupRows } from './group-rows.ts'
import { StoredProgress } from './stored-progress.ts'

/**
 * Each slot (virtual partition) and each key of a group has its own offset, so the events between the lowest and the
 * highest offset must be checked one by one. This many are checked, and as many again as samples of the rest.
 */
const EVENTS_MAX = 10_000
/** The size of one sample. It is about a stored batch, which is read whole. */
const SAMPLE_EVENTS = 1_250
/**
 * The maximum number of progress rows (offsets, checkpoints and per-event done markers) to read when computing the lag.
 * A group has more only while a stuck key holds back its offsets. Skipping the extra markers barely changes the result,
 * because a checkpoint also records all but the most recently finished events.
 */
const ROWS_MAX = 10_000

/** The lag of a consumer group. It is computed from the store and the log, so it needs no running member. */
export interface Lag {
  /** The number of unhandled events. It is an estimate if the group's progress is spread over more than 20,000 events. */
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
    const { events, oldestAtMs } = await lagWithin(store, log, rows, extent, readOptions)
    const { withheld } = extent
    return { events: events + (withheld?.count ?? 0), oldestAtMs: oldestOf(oldestAtMs, withheld?.oldestAtMs) }
  } catch (error) {
    if (!hasCode(error, 'compacted')) throw error
    // A trim has removed events since the extent was read.
    const retained = await log.extent(rows.topic, { findWithheld: extent.withheld !== undefined })
    if (countBetween(extent.start, retained.start) === 0) throw error
    return lagOf(store, log, rows, retained, readOptions)
  }
}

/** Returns the earlier of two times, of which either may be missing. */
export const oldestOf = (leftMs: number | undefined, rightMs: number | undefined): number | undefined =>
  leftMs === undefined ? rightMs : Math.min(leftMs, rightMs ?? leftMs)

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
  /** When the first unhandled event of each partition was published. */
  const firstAtMs = new Map<number, number>()
  const unfinishedOf = (found: readonly LogEvent[]): number => {
    const unfinished = found.filter((event) => !progress.isDone(event))
    for (const { partition, timeMs } of unfinished)
      if (!firstAtMs.has(partition)) firstAtMs.set(partition, timeMs)
    return unfinished.length
  }
  if (countBetween(first, last) > 0) {
    let read = 0
    let checked = first
    for await (const found of log.read(rows.topic, { from: first, to: last })) {
      events += unfinishedOf(found)
      read += found.length
      checked = found.reduce(after, checked)
      if (read >= eventsMax) break
    }
    for (const { weight, ...bounds } of read >= eventsMax ? samplesOf(checked, last, eventsMax) : [])
      for await (const found of log.read(rows.topic, bounds)) events += weight * unfinishedOf(found)
  }
  let next = last
  const unsearched = (): LogPosition =>
    end.map((offset, partition) => (firstAtMs.has(partition) ? next[partition]! : offset))
  search: while (events > 0 && countBetween(next, unsearched()) > 0) {
    for await (const found of log.read(rows.topic, { from: next, to: unsearched() })) {
      const isWasted = found.every(({ partition }) => firstAtMs.has(partition))
      unfinishedOf(found)
      next = found.reduce(after, next)
      // A read opens connections, so it is narrowed only when it returns more of a partition that is already known.
      if (isWasted || countBetween(next, unsearched()) === 0) continue search
    }
    break
  }
  // Without an unhandled event, the remaining offsets are erased events, or Kafka's transaction markers.
  if (firstAtMs.size === 0) return { events: 0, oldestAtMs: undefined }
  return { events: Math.round(events), oldestAtMs: Math.min(...firstAtMs.values()) }
}

/** A part of the log, each of whose events stands for `weight` events. */
interface Sample {
  readonly from: LogPosition
  readonly to: LogPosition
  readonly weight: number
}

/** Divides the log between two positions into equal parts, and returns the middle of each, about `eventsMax` events in all. */
function samplesOf(start: LogPosition, end: LogPosition, eventsMax: number): readonly Sample[] {
  const total = countBetween(start, end)
  if (total <= eventsMax) return total === 0 ? [] : [{ from: start, to: end, weight: 1 }]
  const parts = Math.ceil(eventsMax / SAMPLE_EVENTS)
  const at = (part: number): LogPosition =>
    start.map((offset, i) => offset + Math.floor((Math.max(0, (end[i] ?? 0) - offset) * part) / parts))
  const margin = (1 - eventsMax / total) / 2
  return Array.from({ length: parts }, (_, part) => {
    const [from, to] = [at(part + margin), at(part + 1 - margin)]
    return { from, to, weight: total / parts / Math.max(1, countBetween(from, to)) }
  })
}
