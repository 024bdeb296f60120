import type { KafkaRecord, MessageRecord, RecordsBatch } from '@platformatic/kafka'
import { equalBytes, text, utf8 } from '../../foundation/bytes.ts'
import type { EventPlace, LogEvent, NewEvent } from '../../ports/event-log/event-log.ts'

/** The maximum size of a batch. By default, a broker refuses one above 1,048,588 bytes. */
const BATCH_BYTES_MAX = 1_000_000
/** An upper bound for the bytes that a record needs besides its key and value: its headers and length fields. */
const RECORD_BYTES = 400

export const sizeOf = ({ key, value }: MessageRecord): number =>
  RECORD_BYTES + (key?.length ?? 0) + value.length

/** How many of the first items fit into one batch or request. The first always does. */
export function countThatFits<Item>(items: readonly Item[], bytesOf: (item: Item) => number): number {
  let roomBytes = BATCH_BYTES_MAX
  for (const [count, item] of items.entries()) {
    roomBytes -= bytesOf(item)
    if (roomBytes < 0) return Math.max(count, 1)
  }
  return items.length
}

const SPEC_VERSION = [Buffer.from('ce_specversion'), Buffer.from('1.0')] as const
const CONTENT_TYPE = [Buffer.from('content-type'), Buffer.from('application/json')] as const
const SOURCE = Buffer.from('ce_source')
const TYPE = Buffer.from('ce_type')
const ID = Buffer.from('ce_id')
const TIME = Buffer.from('ce_time')
const TRACE = Buffer.from('traceparent')

/**
 * Encodes events as CloudEvents 1.0 in binary mode: the record value is the event's data, and its metadata is
 * in headers.
 */
export function recordsOf(
  topic: string,
  events: readonly NewEvent[],
  partitionOf: (key: Buffer) => number,
): (MessageRecord & { readonly partition: number })[] {
  const common = [
    SPEC_VERSION,
    [SOURCE, Buffer.from(`dure/${topic}`)],
    [TYPE, Buffer.from(topic)],
    CONTENT_TYPE,
  ] as const
  let time: { readonly ms: number; readonly header: Buffer } | undefined
  return events.map((event) => {
    // Reuse the formatted time, because the events of a batch mostly have the same one.
    if (event.timeMs !== time?.ms)
      time = { ms: event.timeMs, header: Buffer.from(new Date(event.timeMs).toISOString()) }
    const key = Buffer.from(event.key)
    const headers = new Map<Buffer, Buffer>(common).set(ID, Buffer.from(event.id)).set(TIME, time.header)
    if (event.trace !== undefined) headers.set(TRACE, Buffer.from(event.trace))
    return { topic, partition: partitionOf(key), key, value: Buffer.from(event.data), headers }
  })
}

/** Bits of a batch's attributes. */
const [IS_LOG_APPEND_TIME, IS_TRANSACTIONAL, IS_CONTROL] = [1 << 3, 1 << 4, 1 << 5]

interface Aborted {
  readonly producerId: bigint
  readonly firstOffset: bigint
}

export interface FetchedPartition {
  readonly partition: number
  /**
   * The offset at which to continue reading. It is also past transaction markers and aborted records, which yield no
   * events.
   */
  readonly next: number
  readonly events: readonly LogEvent[]
}

/**
 * Extracts the events from offset `from` on. Batches may start earlier, and may hold transaction markers and
 * events of aborted transactions.
 */
export function eventsOf(
  topic: string,
  partition: number,
  from: number,
  batches: readonly RecordsBatch[],
  aborted: readonly Aborted[],
): FetchedPartition {
  const events: LogEvent[] = []
  const aborting = new Set<bigint>()
  const waiting = aborted.toSorted((left, right) => Number(left.firstOffset - right.firstOffset))
  let next = from
  for (const batch of batches) {
    const { firstOffset, lastOffsetDelta, attributes, producerId, firstTimestamp, maxTimestamp, records } =
      batch
    const last = Number(firstOffset) + lastOffsetDelta
    while (waiting[0] !== undefined && waiting[0].firstOffset <= last)
      aborting.add(waiting.shift()!.producerId)
    if (attributes & IS_CONTROL) {
      // A commit or abort marker ends the producer's transaction, so stop treating the producer's records as aborted.
      aborting.delete(producerId)
    } else if (!(attributes & IS_TRANSACTIONAL && aborting.has(producerId))) {
      for (const record of records) {
        const offset = Number(firstOffset) + record.offsetDelta
        // With `LogAppendTime` the broker stamps only the batch, and the records keep the producer's times.
        const timeMs = attributes & IS_LOG_APPEND_TIME ? maxTimestamp : firstTimestamp + record.timestampDelta
        if (offset >= from) events.push(eventOf(record, topic, { partition, offset }, Number(timeMs)))
      }
    }
    next = Math.max(next, last + 1)
  }
  for (const [i, event] of events.entries()) {
    const nextOffset = events[i + 1]?.offset ?? next
    if (nextOffset > event.offset + 1) events[i] = { ...event, nextOffset }
  }
  return { partition, next, events }
}

/**
 * Converts a Kafka record to a Dure event. Records from other producers may lack Dure's headers; the event's id and
 * time are then derived from the record's position and timestamp.
 */
function eventOf(
  record: KafkaRecord,
  topic: string,
  { partition, offset }: EventPlace,
  timeMs: number,
): LogEvent {
  const trace = headerOf(record, TRACE)
  const isOwn = headerOf(record, SOURCE) === `dure/${topic}`
  // Prefer the event time in the header. The record's own timestamp cannot always hold the event time, because Kafka
  // rejects timestamps that are too far from the broker's clock.
  const toldMs = Date.parse(headerOf(record, TIME) ?? '')
  return {
    partition,
    offset,
    // A topic's name cannot contain a colon, so this id is unique across topics.
    id: headerOf(record, ID) || `${topic}:${partition}:${offset}`,
    key: text(record.key ?? none),
    timeMs: Number.isNaN(toldMs) ? timeMs : toldMs,
    data: record.value ?? TOMBSTONE,
    ...(record.key === null && { isKeyless: true }),
    ...(trace !== undefined && { trace }),
    ...(!isOwn && { headers: headersOf(record) }),
  }
}

const headersOf = ({ headers }: KafkaRecord): Record<string, string> =>
  Object.fromEntries(headers.map(([name, value]) => [name?.toString() ?? '', value?.toString() ?? '']))

const headerOf = ({ headers }: KafkaRecord, wanted: Buffer): string | undefined =>
  headers.findLast(([name]) => equalBytes(name ?? none, wanted))?.[1]?.toString()

const none = utf8('')
/**
 * The data given to handlers for a Kafka tombstone (a record without a value, which deletes its key): the JSON `null`.
 */
const TOMBSTONE = utf8('null')
