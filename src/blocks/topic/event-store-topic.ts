import { text, utf8 } from '../../foundation/bytes.ts'
import type { EventLog, LogPosition } from '../../ports/event-log/event-log.ts'
import type { CallOptions, KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { hasCode } from '../core/classify-error.ts'
import { readDeadLetterData } from '../core/dead-letter.ts'
import { logOf } from '../core/monitor.ts'
import { checkpointsOf } from '../core/rows/projection-checkpoints.ts'
import { PAGE_ROWS_MAX, StoredEventLog } from './stored-log/stored-event-log.ts'
import type { TopicContext } from './topic-context.ts'
import { type TrimOptions, trimTopic } from './trim.ts'

// An event store publishes to the topic of the same name. These rules keep that topic consistent with its streams.

/** The field that holds the version of an event store's event. It is omitted for version 1. */
export const VERSION = '@version'

/** The names of the event stores that each client has declared. */
const reserved = new WeakMap<KeyValueStore, Set<string>>()

export function reserveTopic(store: KeyValueStore, topic: string): void {
  reserved.getOrInsert(store, new Set()).add(topic)
}

/** Whether an event store of this name has a stream. */
export async function hasStreams(
  store: KeyValueStore,
  name: string,
  options?: CallOptions,
): Promise<boolean> {
  const prefix = `+stream\0${name}\0`
  try {
    // The rows of removed streams come first; see event-store/removal-records.ts.
    for await (const { key } of store.range(prefixRange(utf8(prefix)), {
      ...options,
      reverse: true,
      limit: 1,
    }))
      return !text(key).startsWith(`${prefix}\0`)
  } catch (error) {
    // A user of a topic may lack read access to event stores. The topic is then treated as an ordinary one.
    if (!hasCode(error, 'forbidden')) throw error
  }
  return false
}

/** Whether this client has declared an event store of this name, or the store has its streams. */
export const isEventStore = async (store: KeyValueStore, name: string): Promise<boolean> =>
  reserved.get(store)?.has(name) || hasStreams(store, name)

export async function hasProjection(store: KeyValueStore, topic: string): Promise<boolean> {
  for await (const _ of checkpointsOf(store, topic)) return true
  return false
}

/** Trims the topic of an event store, unless that would keep one of its projections from being rebuilt. */
export async function trimWithoutProjections(
  context: TopicContext,
  topic: string,
  options: TrimOptions,
): Promise<number> {
  if (await hasProjection(context.store, topic))
    refuseArgument(
      `the topic ${topic} holds the events from which the projections of the event store ${topic} are rebuilt`,
      "to remove them anyway, call the event store's own trim",
    )
  const removed = await trimTopic(context, topic, options)
  const where = `topic ${topic}`
  if (removed > 0)
    logOf(context).warnOnce(
      { event: 'event-store-trimmed', where },
      `${where}: a projection that is added to the event store ${topic} needs allowTrimmed: true, and lacks the trimmed events: if you intend that, call the event store's own trim`,
    )
  return removed
}

/** Implements `EventStore.trim`, which warns if it keeps a projection from being rebuilt. */
export async function trimEventStore(
  context: TopicContext,
  name: string,
  options: TrimOptions,
): Promise<number> {
  const removed = await trimTopic(context, name, options)
  // The trim has succeeded, so checkpoints that cannot be read lead to the warning and not to an error.
  if (removed === 0 || !(await hasProjection(context.store, name).catch(() => true))) return removed
  const where = `event store ${name}`
  logOf(context).warnOnce(
    { event: 'event-store-trimmed', where },
    `${where}: trim has removed old events of all streams, so its projections can no longer be rebuilt in full: a new version needs allowTrimmed: true, and lacks those events`,
  )
  return removed
}

const isUnused = (end: LogPosition): boolean => end.every((offset) => offset === 0)

/** A remote consumer gives only a name. It means an event store, unless an external topic of that name is in use. */
export async function logOfConsumer({ store, log }: TopicContext, name: string): Promise<EventLog> {
  // A poll returns what is ready, so a small first page would cut its batch short.
  const stored = new StoredEventLog(store, {}, PAGE_ROWS_MAX)
  if (log instanceof StoredEventLog) return stored
  return (await isEventStore(store, name)) && isUnused((await log.extent(name)).end) ? stored : log
}

/** Refuses the reader of an unused external topic if this client has declared an event store of that name. */
export function refuseIfEventsAreStored({ store, log }: TopicContext, topic: string, end: LogPosition): void {
  if (log instanceof StoredEventLog || !reserved.get(store)?.has(topic) || !isUnused(end)) return
  refuseArgument(
    `the events of the event store ${topic} are not in Kafka`,
    'call its own subscribe or read, or use a topic with another name',
  )
}

/** Refuses a publish if this client has declared an event store that uses the topic. */
export function refuseIfReserved({ store, log }: TopicContext, topic: string): void {
  if (log instanceof StoredEventLog && reserved.get(store)?.has(topic)) refusePublishing(topic)
}

export const refusePublishing = (topic: string): never =>
  refuseArgument(
    `the topic ${topic} belongs to an event store, whose streams would lack a published event`,
    'append with decide, or use a topic with another name',
  )

/** Gives corrected data the version of the event that it replaces, unless it has its own. Otherwise it is upcast again. */
export async function withVersionOf(original: Uint8Array, corrected: Uint8Array): Promise<Uint8Array> {
  const parse = (bytes: Uint8Array): Record<string, unknown> | null => JSON.parse(text(bytes))
  const before = await readDeadLetterData(original, parse)
  const after = parse(corrected)
  if (typeof before?.[VERSION] !== 'number' || before.type === undefined || before.type !== after?.type)
    return corrected
  return utf8(JSON.stringify({ [VERSION]: before[VERSION], ...after }))
}
