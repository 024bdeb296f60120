import { text, utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import { beyondEnd, compactedBefore, LogRolledBack } from '../../../ports/event-log/compacted.ts'
import type {
  EventLog,
  EventPlace,
  LogEvent,
  LogExtent,
  LogGuarantees,
  LogPosition,
  NewEvent,
  ReadLogOptions,
} from '../../../ports/event-log/event-log.ts'
import { uncheckedStore } from '../../../ports/key-value/checked-store.ts'
import type {
  Append,
  CallOptions,
  KeyValueStore,
  Operation,
  RangeOptions,
  ReadOptions,
  StoredRow,
} from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import { numberedKey, numberOfKey } from '../../../ports/key-value/numbered-key.ts'
import { absent, type Version } from '../../../ports/key-value/version.ts'
import { hasCode } from '../../core/classify-error.ts'
import { scopedKey } from '../../core/key-scope.ts'
import { readLogRows } from '../../core/rows/read-pages.ts'
import { noteKeyRow, type Renewal } from '../../core/saved-keys.ts'
import { decodeBatch, encodeBatch, isEmptyBatch } from './batch.ts'
import { rangeFrom, sequenceOf } from './log-keys.ts'
import { rowsOfCommit } from './rows-of-commit.ts'

/** The most rows per range read. Paging keeps a slow reader from holding a snapshot for long. */
export const PAGE_ROWS_MAX = 200
/**
 * A row holds one event or a thousand, and PostgreSQL returns all rows that were asked for at once. A read therefore starts
 * with few rows, and sizes each further page by the previous one. A reader that stops early then wastes at most a page.
 */
const FIRST_PAGE_ROWS = 4
const PAGE_BYTES = 1 << 20
/** Reading the events between two that are at most this far apart is cheaper than another round trip. */
const NEAR_EVENTS = 64
/** How long an idempotency key is remembered. */
const IDEMPOTENCY_TTL_MS = 24 * 60 * 60_000

export interface KeyedEvent {
  readonly event: NewEvent
  readonly idempotencyKey: string | undefined
}

const markerKey = (topic: string, idempotencyKey: string): Uint8Array =>
  utf8(`+published\0${topic}\0${idempotencyKey}`)

/** A marker that is written again no longer has the version of its event, so it records that after the event's id. */
const renewedMarker: Renewal = (value, version) => (value.includes('\0') ? value : `${value}\0${version}`)

/** Returns the idempotency key to store for a publication, and reports its row to the calling handler. */
export function useEventKey(topic: string, given: string | undefined): string | undefined {
  const key = scopedKey('topic', given)
  if (typeof key === 'string') noteKeyRow(markerKey(topic, key), renewedMarker)
  return key
}

/**
 * Returns the write that marks an idempotency key as used, with the id of its event. Publishing writes the same row
 * inside and outside transactions, so duplicates are detected across both.
 */
export const publishedMarker = (topic: string, idempotencyKey: string, { id }: NewEvent): Operation => ({
  kind: 'put',
  key: markerKey(topic, idempotencyKey),
  value: utf8(id),
  ttlMs: IDEMPOTENCY_TTL_MS,
})

/**
 * Implements the event-log port on any key-value store. A topic is a single sequence of rows (one partition), so its
 * events are totally ordered. An append is an ordinary commit operation, so transactions can publish.
 */
export class StoredEventLog implements EventLog {
  readonly guarantees: LogGuarantees
  readonly #store: KeyValueStore
  readonly #readOptions: ReadOptions
  readonly #firstPageRows: number

  /** `readOptions` apply to reads of events. By default, the store's own defaults apply. */
  constructor(store: KeyValueStore, readOptions: ReadOptions = {}, firstPageRows = FIRST_PAGE_ROWS) {
    this.#store = uncheckedStore(store)
    this.#readOptions = readOptions
    this.#firstPageRows = firstPageRows
    const { engine, durability } = store.guarantees
    this.guarantees = { engine, durability, atomic: true }
  }

  operation = (topic: string, events: readonly NewEvent[]): Append => ({
    kind: 'append',
    key: sequenceOf(topic),
    count: events.length,
    value: encodeBatch(events),
  })

  async append(
    topic: string,
    events: readonly NewEvent[],
    options?: CallOptions,
  ): Promise<readonly EventPlace[]> {
    if (events.length === 0) return []
    const result = await this.#store.commit({ operations: [this.operation(topic, events)] }, options)
    const last = result.committed ? result.numbers![0]! : 0
    return events.map((_, i) => ({ partition: 0, offset: last - events.length + i }))
  }

  appendOnce = (
    topic: string,
    event: NewEvent,
    idempotencyKey: string,
    options?: CallOptions,
  ): Promise<EventPlace> => this.appenderOnce(topic, options)(event, idempotencyKey)

  /** Returns `appendOnce` for the events of one batch. Duplicates of events that were appended together share one search. */
  appenderOnce(
    topic: string,
    options?: CallOptions,
  ): (event: NewEvent, idempotencyKey: string) => Promise<EventPlace> {
    let searched: { readonly commit: Version; readonly batches: readonly Batch[] } | undefined
    return async (event, idempotencyKey) => {
      const marker = publishedMarker(topic, idempotencyKey, event)
      const comparisons = [{ key: marker.key, version: absent }]
      const operations = [this.operation(topic, [event]), marker]
      const result = await this.#store.commit({ comparisons, operations }, options)
      if (result.committed) return { partition: 0, offset: result.numbers![0]! - 1 }
      // The original event and its marker were written by the same commit.
      const stored = await this.#store.get(marker.key, options)
      const [id, original] =
        stored.exists && stored.version === result.found[0] ? text(stored.value).split('\0') : []
      const commit = original === undefined ? result.found[0]! : (Number(original) as Version)
      if (searched?.commit !== commit) {
        const rows = await rowsOfCommit(this.#store, sequenceOf(topic), commit, options)
        searched = {
          commit,
          batches: rows.map(({ key, value }) => ({ end: numberOfKey(key), events: decodeBatch(key, value) })),
        }
      }
      // If the original event has been trimmed, return the offset just before the oldest retained event.
      const offset = offsetIn(searched.batches, id) ?? (await this.extent(topic, options)).start[0]! - 1
      return { partition: 0, offset }
    }
  }

  /**
   * Appends a batch of events in one commit, skipping those whose idempotency key was already used. Returns each
   * event's position, or undefined for a skipped event. Use `appendOnce` to get the position of a duplicate's original.
   */
  async appendUnlessDuplicate(
    topic: string,
    batch: readonly KeyedEvent[],
  ): Promise<readonly (EventPlace | undefined)[]> {
    const seen = new Set<string>()
    let fresh = batch.filter(({ idempotencyKey }) => {
      if (idempotencyKey === undefined) return true
      const isFirst = !seen.has(idempotencyKey)
      seen.add(idempotencyKey)
      return isFirst
    })
    while (fresh.length > 0) {
      const keyed = fresh.filter(({ idempotencyKey }) => idempotencyKey !== undefined)
      const markers = keyed.map(({ event, idempotencyKey }) => publishedMarker(topic, idempotencyKey!, event))
      const events = fresh.map(({ event }) => event)
      const result = await this.#store.commit({
        comparisons: markers.map(({ key }) => ({ key, version: absent })),
        // Keep the append last. Cluster nodes recognize an `appendOnce` commit by its leading append. If such a commit
        // is a duplicate and its user cannot read the topic, they report success without appending. Treating this batch
        // that way would lose its other events.
        operations: [...markers, this.operation(topic, events)],
      })
      if (result.committed) {
        const first = result.numbers!.at(-1)! - events.length
        const places = new Map(fresh.map((each, i) => [each, { partition: 0, offset: first + i }]))
        return batch.map((each) => places.get(each))
      }
      const duplicates = new Set(keyed.filter((_, i) => result.found[i] !== absent))
      if (duplicates.size === 0) {
        const message = `the store rejected an append to the topic ${topic}, but reported no used idempotency key: retry`
        throw new DureError('comparison-failed', message, { retryable: true })
      }
      fresh = fresh.filter((each) => !duplicates.has(each))
    }
    return batch.map(() => undefined)
  }

  async *read(
    topic: string,
    { from, isSavedCursor, to, signal, onGap }: ReadLogOptions,
  ): AsyncIterable<readonly LogEvent[]> {
    const options = { ...this.#readOptions, ...(signal !== undefined && { signal }) }
    const end = to === undefined ? Number.POSITIVE_INFINITY : (to[0] ?? 0)
    let next = from[0] ?? 0
    let lastId: string | undefined
    /** Whether the last event that was passed is erased, and `onGap` has not been called. */
    let isInGap = false
    if (isSavedCursor && next > 0) {
      const previous = await this.#eventAt(topic, next - 1, signal)
      if (previous === 'beyond-end') throw beyondEnd(topic, from)
      if (previous !== 'trimmed') lastId = previous.id
    }
    const unreadEvents = (key: Uint8Array, value: Uint8Array): readonly LogEvent[] => {
      const last = numberOfKey(key)
      if (last <= next) return []
      const events = decodeBatch(key, value)
      const first = last - events.length
      if (first > next) throw compactedBefore(topic, [next], [first])
      const found = events
        .slice(next - first, end - first)
        .map((event, i) => ({ ...event, partition: 0, offset: next + i }))
      next = last
      lastId = events.at(-1)?.id
      isInGap = found.at(-1)?.isErased === true
      return found.filter(({ isErased }) => !isErased)
    }
    const reportGap = async (): Promise<void> => {
      if (isInGap) await onGap?.({ partition: 0, offset: Math.min(next, end) - 1 })
      isInGap = false
    }
    let pageRows = this.#firstPageRows
    while (next < end) {
      const cursor = to === undefined ? await this.#store.cursor({ signal }) : undefined
      if (lastId !== undefined && (await this.#isLost(topic, next - 1, lastId, signal)))
        throw new LogRolledBack(topic)
      let rows: number
      let limit: number
      do {
        rows = 0
        let sizeBytes = 0
        const pageStart = next
        limit = Math.min(pageRows, end - next)
        const page = readLogRows(this.#store, rangeFrom(topic, next), { ...options, limit })
        for await (const { key, value } of page) {
          rows++
          sizeBytes += value.length
          const events = unreadEvents(key, value)
          if (events.length > 0) yield events
          if (next >= end) return await reportGap()
        }
        await reportGap()
        if (next === pageStart) continue
        const growth = Math.min(PAGE_BYTES / sizeBytes, (end - next) / (next - pageStart))
        pageRows = Math.min(PAGE_ROWS_MAX, Math.ceil(rows * growth))
      } while (rows === limit)
      if (cursor === undefined) return
      try {
        for await (const change of this.#store.watch(rangeFrom(topic, next), { ...options, from: cursor })) {
          if (change.kind !== 'put') continue
          const events = unreadEvents(change.key, change.value)
          if (events.length > 0) yield events
          await reportGap()
        }
      } catch (error) {
        // The watch failed because this reader fell behind the store's change history. Loop again: the next range read
        // returns the events that it missed.
        if (!hasCode(error, 'compacted')) throw error
      }
    }
  }

  /** Whether the log now ends before an event that it once had, or has another event at its offset. */
  async #isLost(topic: string, offset: number, id: string, signal?: AbortSignal): Promise<boolean> {
    const event = await this.#eventAt(topic, offset, signal)
    return event === 'beyond-end' || (event !== 'trimmed' && event.id !== id)
  }

  /**
   * Returns those of the events that are lost (see `#isLost`). It reads each of their rows once, and the rows of events
   * that are near each other in one range.
   */
  async lostAmong<Event extends Pick<LogEvent, 'offset' | 'id'>>(
    topic: string,
    events: readonly Event[],
  ): Promise<ReadonlySet<Event>> {
    const sorted = events.toSorted((left, right) => left.offset - right.offset)
    const lost = new Set(sorted)
    const offsetOf = (index: number): number => sorted[index]?.offset ?? Number.POSITIVE_INFINITY
    let next = 0
    while (next < sorted.length) {
      let last = next
      while (offsetOf(last + 1) - offsetOf(last) <= NEAR_EVENTS) last++
      for await (const { key, value } of this.#rowsHolding(topic, offsetOf(next), offsetOf(last))) {
        const end = numberOfKey(key)
        const batch = decodeBatch(key, value)
        for (; offsetOf(next) < end; next++) {
          const event = sorted[next]!
          const stored = batch.at(event.offset - end)
          const isTrimmed = stored === undefined
          if (isTrimmed || stored.id === event.id) lost.delete(event)
        }
      }
      // The log ends before the remaining events.
      if (next <= last) break
    }
    return lost
  }

  /** Reads the rows of the events from `first` to `last`, inclusive. The last row's key can be any distance beyond `last`. */
  async *#rowsHolding(topic: string, first: number, last: number): AsyncIterable<StoredRow> {
    const rest = rangeFrom(topic, last)
    if (first < last)
      yield* readLogRows(this.#store, { ...rangeFrom(topic, first), to: rest.from }, this.#readOptions)
    yield* this.#store.range(rest, { ...this.#readOptions, limit: 1 })
  }

  async #eventAt(
    topic: string,
    offset: number,
    signal?: AbortSignal,
  ): Promise<NewEvent | 'trimmed' | 'beyond-end'> {
    const options = { ...this.#readOptions, signal, limit: 1 }
    for await (const { key, value } of this.#store.range(rangeFrom(topic, offset), options))
      return decodeBatch(key, value).at(offset - numberOfKey(key)) ?? 'trimmed'
    return 'beyond-end'
  }

  async extent(topic: string, callOptions: CallOptions = {}): Promise<LogExtent> {
    const options = { ...this.#readOptions, ...callOptions }
    const [first, last] = await Promise.all([
      this.#firstRowOffsets(topic, options),
      this.#firstRowOffsets(topic, { ...options, reverse: true }),
    ])
    if (first === undefined || last === undefined) return { start: [0], end: [0] }
    return { start: [first.first], end: [last.last] }
  }

  /** The last row is emptied instead of deleted, because its key records the end offset of the log. */
  async trim(topic: string, [before = 0]: LogPosition, options?: CallOptions): Promise<void> {
    const end = (await this.extent(topic, options)).end[0]!
    // Delete the earlier rows before emptying the last one, so that the remaining events never have a gap.
    await this.#deleteRowsUpTo(topic, Math.min(before, end - 1), options)
    if (before < end) return
    const key = numberedKey(sequenceOf(topic), end)
    const { value, version } = await this.#store.get(key, options)
    if (value === undefined || isEmptyBatch(value)) return
    // If the comparison fails, another trim has emptied or deleted the row.
    const operations = [{ kind: 'put', key, value: encodeBatch([]) } as const]
    await this.#store.commit({ comparisons: [{ key, version }], operations }, options)
  }

  async #deleteRowsUpTo(topic: string, to: number, options?: CallOptions): Promise<void> {
    let keys: Uint8Array[]
    do {
      keys = []
      const range = { ...rangeFrom(topic, 0), to: numberedKey(sequenceOf(topic), to + 1) }
      const limit = limits.commitOperationsMax
      for await (const { key } of this.#store.range(range, { ...options, limit, valueBytesMax: 0 }))
        keys.push(key)
      if (keys.length === 0) return
      await this.#store.commit({ operations: keys.map((key) => ({ kind: 'delete', key })) }, options)
    } while (keys.length === limits.commitOperationsMax)
  }

  /** Whether the topic has no rows, or only the empty batch that `trim` leaves to record the end offset. */
  async isCleared(topic: string, options?: CallOptions): Promise<boolean> {
    const newestFirst = { ...this.#readOptions, ...options, reverse: true, limit: 1 }
    for await (const { value } of this.#store.range(rangeFrom(topic, 0), newestFirst))
      return isEmptyBatch(value)
    return true
  }

  /** Returns the offsets of the first row, or of the last row with `reverse`. */
  async #firstRowOffsets(topic: string, options: RangeOptions): Promise<OffsetRange | undefined> {
    for await (const { key, value } of this.#store.range(rangeFrom(topic, 0), { ...options, limit: 1 })) {
      const last = numberOfKey(key)
      return { first: last - decodeBatch(key, value).length, last }
    }
    return undefined
  }
}

/** The offsets of the events in one row, from `first` up to but not including `last`. */
interface OffsetRange {
  readonly first: number
  readonly last: number
}

/** The events of one row. `end` is the offset after the last. */
interface Batch {
  readonly end: number
  readonly events: readonly NewEvent[]
}

/** The `id` is undefined if its marker has just expired. The last event of the commit then approximates the offset. */
function offsetIn(newestFirst: readonly Batch[], id: string | undefined): number | undefined {
  for (const { end, events } of newestFirst) {
    const index = events.findLastIndex((event) => id === undefined || event.id === id)
    if (index !== -1) return end - events.length + index
  }
  return undefined
}
