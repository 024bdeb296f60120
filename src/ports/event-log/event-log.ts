import type { CallOptions, Operation } from '../key-value/key-value-store.ts'

/**
 * An append-only log of events with limited retention. Topics are built on this interface.
 *
 * ```ts
 * const { end } = await log.extent('orders')
 * await log.append('orders', [{ id: 'e-1', key: 'o-1', timeMs: Date.now(), data: utf8('paid') }])
 * for await (const events of log.read('orders', { from: end })) for (const event of events) console.log(event.data)
 * ```
 *
 * A topic has one or more partitions, each ordered independently. Events with the same key go to the same partition, so
 * they are read in the order in which they were appended.
 */
export interface EventLog {
  readonly guarantees: LogGuarantees

  /**
   * Appends the events in the given order, and returns the partition and offset of each.
   *
   * Guarantee: the events are durable before the call returns. If `guarantees.atomic` is true, either all are appended
   * or none. Offsets are assigned when the log accepts the events, so a reader that has read up to an offset never sees
   * a new event before it.
   *
   * Throws `invalid` if the log refuses an event permanently, for example for its size. Nothing was appended then,
   * unless the error is a `RefusedEventsError`, which has the outcome of each event.
   */
  append(topic: string, events: readonly NewEvent[], options?: CallOptions): Promise<readonly EventPlace[]>

  /**
   * Like `append`, for a log whose partitions proceed independently. Resolves once the order of the events is fixed,
   * with a promise for each, so that an unavailable partition delays only its own events. If an event fails for any
   * reason but `invalid`, the events that wait behind it in its partition fail too.
   */
  readonly enqueue?:
    | ((topic: string, events: readonly NewEvent[]) => Promise<readonly Promise<EventPlace>[]>)
    | undefined

  /** Undefined if the partitions of this log cannot fail separately. */
  readonly partitioner?: Partitioner | undefined

  /**
   * Reads events starting at `from`, in the batches in which they are stored, and then waits for new ones until
   * `signal` aborts or the caller leaves the loop. With `to` it never waits: it stops before that position or at the
   * end of the log.
   *
   * Throws `compacted` if the events at `from` have been trimmed. The message names the earliest retained position.
   */
  read(topic: string, options: ReadLogOptions): AsyncIterable<readonly LogEvent[]>

  /** Returns the range of positions that a topic retains. `start` equals `end` if the topic is empty. */
  extent(topic: string, options?: ExtentOptions): Promise<LogExtent>

  /** Deletes the events before a position. A log that stores events in batches deletes only whole batches. */
  trim(topic: string, before: LogPosition, options?: CallOptions): Promise<void>

  /**
   * Returns the rules by which the log deletes a topic's events automatically, or undefined if the topic does not
   * exist. A log that deletes events only on `trim` omits this method.
   */
  readonly retention?: ((topic: string) => Promise<LogRetention | undefined>) | undefined

  /** Undefined unless the log is external, and can give the offsets of events that it has lost to new events. */
  readonly history?: LogHistory | undefined

  /** Whether a quota of the log has delayed appends within the last `withinMs`, or delays them now. */
  readonly wasThrottled?: ((withinMs: number) => boolean) | undefined

  /** Describes an open transaction that has withheld events from this process's readers of a topic for long, if any. */
  readonly stallOf?: ((topic: string) => string | undefined) | undefined

  /**
   * Returns an operation that appends the events in a commit of the underlying key-value store, atomically with other
   * writes. Undefined if the log is not kept in a key-value store.
   */
  readonly operation?: ((topic: string, events: readonly NewEvent[]) => Operation) | undefined

  /**
   * Appends an event idempotently. If an event was appended with the same idempotency key in the last 24 hours, returns
   * the partition and offset of that event instead. Undefined if the log cannot deduplicate.
   */
  readonly appendOnce?:
    | ((topic: string, event: NewEvent, idempotencyKey: string, options?: CallOptions) => Promise<EventPlace>)
    | undefined
}

export interface LogHistory {
  /** Returns the topic's id, which changes if it is recreated, or undefined if it does not exist. */
  idOf(topic: string): Promise<string | undefined>
  /** Returns the first lost event of each mark whose events the log no longer has in full. */
  truncations(topic: string, marks: readonly EpochMark[]): Promise<readonly EventPlace[]>
  /** Returns the position of each partition's first event at or after a time, or of its end. */
  positionAt(topic: string, timeMs: number): Promise<LogPosition>
}

/** The fact that a partition had the events before `offset`, the last of them written in this leader epoch. */
export interface EpochMark extends EventPlace {
  readonly logId: string
  readonly epoch: number
}

export interface Partitioner {
  /** Returns the number of partitions that an append would use now. Like `append`, it creates the topic. */
  countOf(topic: string): Promise<number>
  /** Returns the partition of a key in a topic that has `count` partitions. */
  partitionOf(key: string, count: number): number
}

export interface LogGuarantees {
  readonly engine: string
  /** Where an event is stored when it is acknowledged: on the disks of a majority, on one disk, or only in memory. */
  readonly durability: 'majority-synced' | 'synced' | 'memory'
  /** Whether `append` stores either all of its events or none. */
  readonly atomic: boolean
}

export interface LogRetention {
  /** The age at which the log deletes events, or infinity. */
  readonly ageMs: number
  /** The size of a partition above which the log deletes its oldest events, or infinity. */
  readonly sizeBytes: number
  /** Whether the log deletes an event once a later one has the same key. */
  readonly isCompacted: boolean
  /** Whether the log accepts `trim` for this topic. */
  readonly canTrim: boolean
}

/** For each partition, the offset of the next event. */
export type LogPosition = readonly number[]

export interface LogExtent {
  /** Position of the earliest retained event. */
  readonly start: LogPosition
  /** Position of the next event to be appended, or of the first record of a transaction that is still open. */
  readonly end: LogPosition
  /** Set if `findWithheld` was passed, and there are such events. */
  readonly withheld?: WithheldEvents | undefined
}

/** Committed events after the `end` of a log, which cannot be read until another producer ends its transaction. */
export interface WithheldEvents {
  /** The position after the last of them. It is 0 for a partition that has none. */
  readonly end: LogPosition
  readonly count: number
  readonly oldestAtMs: number | undefined
}

export interface ExtentOptions extends CallOptions {
  /** Does not wait for a partition whose offsets are unknown, as without a leader. Its range then ends at infinity. */
  readonly allowPartial?: boolean | undefined
  /** Also looks for events behind open transactions, which costs further requests. */
  readonly findWithheld?: boolean | undefined
}

export interface ReadLogOptions {
  /** The position at which the read starts. */
  readonly from: LogPosition
  /**
   * Set if the application saved `from`, so that a restore may have lost the events before it. A log in a key-value
   * store then throws `compacted` if it ends before `from`.
   */
  readonly isSavedCursor?: boolean | undefined
  /** The position at which the read ends. */
  readonly to?: LogPosition | undefined
  /** Ends the read. */
  readonly signal?: AbortSignal | undefined
  /**
   * Called and awaited when the reader passes a gap: offsets that hold no events, such as Kafka's transaction markers.
   * `last` is the gap's last offset. A gap that an event's `nextOffset` already skips is not reported. A reader that
   * stores its position must advance that position past `last`, or reading fails with `compacted` once the log deletes
   * the gap.
   */
  readonly onGap?: ((last: EventPlace) => unknown) | undefined
  /**
   * Called and awaited with the topic's id before the first event, and whenever the id changes. Only a log in which a
   * topic can be recreated with new offsets has such ids.
   */
  readonly onLogId?: ((id: string) => unknown) | undefined
  /** What earlier reads have seen. If the log has lost any of it, or of this read's events, `read` throws `LogRolledBack`. */
  readonly marks?: readonly EpochMark[] | undefined
  /** Called before events are returned. The mark replaces all earlier marks of its partition. */
  readonly onMark?: ((mark: EpochMark) => void) | undefined
  /**
   * Called with the error when a partition stays unavailable, and with undefined when all are available again. The
   * other partitions are read meanwhile. Without this callback, `read` throws that error.
   */
  readonly onOutage?: ((error: unknown) => void) | undefined
  /** Called when this read finds a stall (see `EventLog.stallOf`). Only one of a topic's concurrent reads does. */
  readonly onStall?: ((description: string) => void) | undefined
}

export interface NewEvent {
  /** Unique ID of the event. Consumers use it for deduplication. */
  readonly id: string
  /** Partition key. Events with the same key are read in append order. A binary key is escaped: see `bytesToString`. */
  readonly key: string
  /** When the event occurred, according to the publisher's clock. */
  readonly timeMs: number
  readonly data: Uint8Array
  /** The W3C `traceparent` of the span that published the event. A log that cannot store it may drop it. */
  readonly trace?: string
  /** The headers that the publisher has set. For a record of another program, all of its headers. */
  readonly headers?: Readonly<Record<string, string>>
}

/** The location of one event in a topic. */
export interface EventPlace {
  readonly partition: number
  readonly offset: number
}

export interface LogEvent extends NewEvent, EventPlace {
  /**
   * The offset at which to continue reading. Set only if the offsets right after this event hold no events, such as
   * Kafka's transaction markers.
   */
  readonly nextOffset?: number
  /** The record has no key, so it has no order relative to other events. `key` is then the empty string. */
  readonly isKeyless?: true
}
