import type { KafkaRecord, MessageRecord, RecordsBatch } from '@platformatic/kafka'
import { equalBytes, utf8 } from '../../foundation/bytes.ts'
import { bytesToString, escapedBytesOf } from '../../ports/event-log/escaped-bytes.ts'
import type { EventPlace, LogEvent, NewEvent } from '../../ports/event-log/event-log.ts'
import { RESERVED_HEADERS } from '../../ports/event-log/headers.ts'

/** The maximum size of a batch. By default, a broker refuses one above 1,048,588 bytes. */
const BATCH_BYTES_MAX = 1_000_000
/** An upper bound for the bytes that a record needs besides its key, value and headers. */
const RECORD_BYTES = 100
/** The same for the two length fields of a header. */
const HEADER_BYTES = 6
/** How many decompressed bytes a reader takes from a partition at a time. A batch is never divided. */
const CHUNK_BYTES = 1 << 20

export function sizeOf({ key, value, headers }: MessageRecord): number {
  let sizeBytes = RECORD_BYTES + (key?.length ?? 0) + value.length
  for (const [name, content] of headers ?? []) sizeBytes += HEADER_BYTES + name.length + content.length
  return sizeBytes
}

/** How many of the first items fit into one batch or request. The first always does. */
export function countThatFits<Item>(items: readonly Item[], sizeOfItem: (item: Item) => number): number {
  let roomBytes = BATCH_BYTES_MAX
  for (const [count, item] of items.entries()) {
    roomBytes -= sizeOfItem(item)
    if (roomBytes < 0) return Math.max(count, 1)
  }
  return items.length
}

/** Encodes a key or a header. One that was read from binary data gets its original bytes. */
export function bytesOf(string: string): Buffer {
  const escaped = escapedBytesOf(string)
  return escaped === undefined ? Buffer.from(string) : Buffer.from(escaped)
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
    const key = bytesOf(event.key)
    const headers = new Map<Buffer, Buffer>(common).set(ID, Buffer.from(event.id)).set(TIME, time.header)
    if (event.trace !== undefined) headers.set(TRACE, Buffer.from(event.trace))
    for (const [name, value] of Object.entries(event.headers ?? {}))
      if (!RESERVED_HEADERS.has(name)) headers.set(bytesOf(name), bytesOf(value))
    return { topic, partition: partitionOf(key), key, value: Buffer.from(event.data), headers }
  })
}

/** Bits of a batch's attributes. */
const IS_LOG_APPEND_TIME = 1 << 3
export const IS_TRANSACTIONAL = 1 << 4
export const IS_CONTROL = 1 << 5

interface Aborted {
  readonly producerId: bigint
  readonly firstOffset: bigint
}

export interface KafkaEvent extends LogEvent {
  /** Set if Dure has published the event with headers. Its other events have no `headers`. */
  readonly isOwn?: true
}

interface Chunk {
  /** The leader epoch of the last batch. */
  readonly epoch: number
  /**
   * The offset at which to continue reading. It is also past transaction markers and aborted records, which yield no
   * events.
   */
  readonly next: number
  readonly events: readonly KafkaEvent[]
}

/**
 * The batches that one fetch has returned for a partition. They may start before the requested offset, and may hold
 * transaction markers and events of aborted transactions.
 */
export class FetchedPartition {
  readonly partition: number
  readonly #topic: string
  readonly #batches: Iterator<RecordsBatch>
  readonly #aborting = new Set<bigint>()
  readonly #waiting: Aborted[]

  constructor(
    topic: string,
    partition: number,
    batches: Iterable<RecordsBatch>,
    aborted: readonly Aborted[],
  ) {
    this.#topic = topic
    this.partition = partition
    this.#batches = batches[Symbol.iterator]()
    this.#waiting = aborted.toSorted((left, right) => Number(left.firstOffset - right.firstOffset))
  }

  /** Decompresses the next batches, and returns their events from offset `from` on. Undefined if none is left. */
  take(from: number): Chunk | undefined {
    const { partition } = this
    const events: KafkaEvent[] = []
    let [next, sizeBytes] = [from, 0]
    let epoch: number | undefined
    while (sizeBytes < CHUNK_BYTES) {
      const { done, value: batch } = this.#batches.next()
      if (done) break
      const { firstOffset, attributes, firstTimestamp, maxTimestamp, records } = batch as RecordsBatch
      const last = Number(firstOffset) + batch.lastOffsetDelta
      const hasEvents = this.#hasEvents(batch, last)
      for (const record of records) {
        sizeBytes += RECORD_BYTES + record.length
        const offset = Number(firstOffset) + record.offsetDelta
        // With `LogAppendTime` the broker stamps only the batch, and the records keep the producer's times.
        const timeMs = attributes & IS_LOG_APPEND_TIME ? maxTimestamp : firstTimestamp + record.timestampDelta
        if (hasEvents && offset >= from)
          events.push(eventOf(record, this.#topic, { partition, offset }, Number(timeMs)))
      }
      next = Math.max(next, last + 1)
      epoch = batch.partitionLeaderEpoch
    }
    for (const [i, event] of events.entries()) {
      const nextOffset = events[i + 1]?.offset ?? next
      if (nextOffset > event.offset + 1) events[i] = { ...event, nextOffset }
    }
    return epoch === undefined ? undefined : { epoch, next, events }
  }

  /** Follows the transactions up to a batch, and returns false if it is a marker or was aborted. */
  #hasEvents({ attributes, producerId }: RecordsBatch, last: number): boolean {
    while (this.#waiting[0] !== undefined && this.#waiting[0].firstOffset <= last)
      this.#aborting.add(this.#waiting.shift()!.producerId)
    if (!(attributes & IS_CONTROL)) return !(attributes & IS_TRANSACTIONAL && this.#aborting.has(producerId))
    // A commit or abort marker ends the producer's transaction, so stop treating the producer's records as aborted.
    this.#aborting.delete(producerId)
    return false
  }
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
): KafkaEvent {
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
    key: bytesToString(record.key ?? none),
    timeMs: Number.isNaN(toldMs) ? timeMs : toldMs,
    data: record.value ?? TOMBSTONE,
    ...(record.key === null && { isKeyless: true }),
    ...(trace !== undefined && { trace }),
    ...(isOwn ? ownHeadersOf(record) : { headers: headersOf(record) }),
  }
}

const headersOf = ({ headers }: KafkaRecord): Record<string, string> =>
  Object.fromEntries(
    headers.map(([name, value]) => [bytesToString(name ?? none), bytesToString(value ?? none)]),
  )

function ownHeadersOf(record: KafkaRecord): Pick<KafkaEvent, 'headers' | 'isOwn'> {
  const headers = record.headers.filter(([name]) => !RESERVED_HEADERS.has(name?.toString() ?? ''))
  return headers.length === 0 ? {} : { headers: headersOf({ ...record, headers }), isOwn: true }
}

function headerOf({ headers }: KafkaRecord, wanted: Buffer): string | undefined {
  const value = headers.findLast(([name]) => equalBytes(name ?? none, wanted))?.[1]
  return value ? bytesToString(value) : undefined
}

const none = utf8('')
/**
 * The data given to handlers for a Kafka tombstone (a record without a value, which deletes its key): the JSON `null`.
 */
const TOMBSTONE = utf8('null')
