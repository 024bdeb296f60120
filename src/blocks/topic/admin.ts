import { concatBytes, text } from '../../foundation/bytes.ts'
import type { EventLog, EventPlace, LogExtent } from '../../ports/event-log/event-log.ts'
import { checkEventSize } from '../../ports/event-log/limits.ts'
import { after, later, positionFromText, positionToText } from '../../ports/event-log/position.ts'
import { readRetained } from '../../ports/event-log/read-retained.ts'
import type { CallOptions, KeyValueStore, StoredRow } from '../../ports/key-value/key-value-store.ts'
import { readDeadLetterData } from '../core/dead-letter.ts'
import { encodeJson } from '../keyspace/value-codec.ts'
import { resumeAt } from './cursor.ts'
import type { PublishedEvent } from './event.ts'
import { hasProjection, hasStreams, refusePublishing } from './event-store-topic.ts'
import { type DeadEvent, type EventCodec, requeueIn, toDeadEvent } from './group/storage/dead-letters.ts'
import { type FailingEvent, failingEvents, requestAction } from './group/storage/failing-events.ts'
import { GroupRows, offsetId, offsetOfKey } from './group/storage/group-rows.ts'
import { StoredEventLog } from './stored-log/stored-event-log.ts'

/** A page of events ends once this many bytes have been read. */
const PAGE_BYTES = 2_000_000
const SCANNED_EVENTS_MAX = 10_000

/** A codec that does not validate, for a process that does not have the topic's schema. */
const codec: EventCodec<unknown> = {
  read: (bytes) => JSON.parse(text(bytes)),
  async write(data) {
    const bytes = encodeJson(data)
    checkEventSize(bytes.length)
    return bytes
  },
}

interface Page<Item> {
  readonly items: Item[]
  /** The cursor of the next page, or undefined if this is the last page. */
  readonly next: string | undefined
}

interface EventPageOptions extends CallOptions {
  /**
   * Where to start reading: `start`, the cursor of an event, or `latest` for the last `limit` events of each partition.
   */
  readonly from: string
  readonly key?: string | undefined
  readonly limit: number
}

/** Reads one page of events with bounded work. Data that is not JSON is returned as a string. */
export async function readEventPage(
  log: EventLog,
  topic: string,
  { from, key, limit, ...call }: EventPageOptions,
): Promise<Page<Omit<PublishedEvent<unknown>, 'keyBytes'>>> {
  const { start, end } = await log.extent(topic, call)
  const latest = later(
    start,
    end.map((offset) => offset - limit),
  )
  let position = from === 'start' ? start : from === 'latest' ? latest : resumeAt(log, topic, from, end)
  const items: Omit<PublishedEvent<unknown>, 'keyBytes'>[] = []
  let [scanned, sizeBytes] = [0, 0]
  const range = { from: position, isSavedCursor: from !== 'start' && from !== 'latest', to: end }
  for await (const batch of readRetained(log, topic, { ...range, end, signal: call.signal })) {
    position = later(position, batch.start)
    for (const event of batch.events) {
      if (items.length === limit || sizeBytes >= PAGE_BYTES || scanned++ === SCANNED_EVENTS_MAX)
        return { items, next: positionToText(position) }
      position = after(position, event)
      sizeBytes += event.data.length
      if (key !== undefined && event.key !== key) continue
      const data = await readDeadLetterData(event.data, codec.read)
      items.push({
        id: event.id,
        key: event.key,
        data,
        cursor: positionToText(position),
        publishedAtMs: event.timeMs,
        ...(event.headers && { headers: event.headers }),
      })
    }
  }
  return { items, next: undefined }
}

/** `position` is the partition and the offset of the event, such as `0.17`. */
export type PositionedDeadEvent = DeadEvent<unknown> & { readonly position: string }

const placeOf = (position: string): EventPlace => {
  const [partition = 0, offset = 0] = positionFromText(position)
  return { partition, offset }
}

async function deadEventOf(
  store: KeyValueStore,
  rows: GroupRows,
  row: StoredRow,
): Promise<PositionedDeadEvent> {
  const position = offsetId(offsetOfKey(row.key) ?? { partition: 0, offset: 0 })
  return { ...(await toDeadEvent(store, row, codec, requeueIn(rows))), position }
}

export interface GroupName {
  readonly topic: string
  readonly group: string
}

export const hasGroup = async (
  store: KeyValueStore,
  { topic, group }: GroupName,
  call: CallOptions,
): Promise<boolean> => (await store.get(new GroupRows(topic, group).position(0), call)).exists

/** Reads one page of a group's dead letters, after the one at the position `after`. */
export async function readDeadEventPage(
  store: KeyValueStore,
  { topic, group }: GroupName,
  {
    after: last,
    limit,
    ...call
  }: CallOptions & { readonly after: string | undefined; readonly limit: number },
): Promise<Page<PositionedDeadEvent>> {
  const rows = new GroupRows(topic, group)
  const all = rows.deadLetters
  const from = last === undefined ? all.from : concatBytes([rows.deadLetter(placeOf(last)), Uint8Array.of(0)])
  const items: PositionedDeadEvent[] = []
  let sizeBytes = 0
  for await (const row of store.range({ ...all, from }, { ...call, limit: limit + 1 })) {
    if (items.length === limit || sizeBytes >= PAGE_BYTES) return { items, next: items.at(-1)!.position }
    items.push(await deadEventOf(store, rows, row))
    sizeBytes += row.value.length
  }
  return { items, next: undefined }
}

/** Returns undefined if the event at this position is not a dead letter of the group. */
export async function readDeadEvent(
  store: KeyValueStore,
  { topic, group }: GroupName,
  position: string,
  call: CallOptions,
): Promise<PositionedDeadEvent | undefined> {
  const rows = new GroupRows(topic, group)
  const key = rows.deadLetter(placeOf(position))
  const { value, version } = await store.get(key, call)
  return value && deadEventOf(store, rows, { key, value, version })
}

/** Lists a group's failing events, after the one at the position `after`. */
export const readFailingEvents = (
  store: KeyValueStore,
  { topic, group }: GroupName,
  { after: last, ...call }: CallOptions & { readonly after?: string | undefined },
): AsyncIterable<FailingEvent> =>
  failingEvents(store, new GroupRows(topic, group), {
    ...call,
    after: last === undefined ? undefined : placeOf(last),
  })

/** Returns false if the event at this position is not failing. */
export const resolveFailingEvent = (
  store: KeyValueStore,
  { topic, group, position }: GroupName & { readonly position: string },
  action: 'retry' | 'dead-letter',
  call: CallOptions,
): Promise<boolean> => requestAction(store, new GroupRows(topic, group), placeOf(position), action, call)

export type ListedFailingEvent = FailingEvent

/** Returns undefined unless the topic belongs to an event store. */
export const eventStoreOf = async (
  store: KeyValueStore,
  topic: string,
): Promise<{ readonly hasProjection: boolean } | undefined> =>
  (await hasStreams(store, topic)) ? { hasProjection: await hasProjection(store, topic) } : undefined

/** Throws `invalid` if publishing to the topic would add to the events of an event store. */
export async function refuseIfEventStore(
  store: KeyValueStore,
  log: EventLog,
  topic: string,
  call: CallOptions,
): Promise<void> {
  if (log instanceof StoredEventLog && (await hasStreams(store, topic, call))) refusePublishing(topic)
}

/** Returns the range that a read covers. `from` is `start`, `now` or a cursor. */
export async function rangeToRead(log: EventLog, topic: string, from: string): Promise<LogExtent> {
  const { start, end } = await log.extent(topic)
  return { start: from === 'start' ? start : from === 'now' ? end : resumeAt(log, topic, from, end), end }
}
