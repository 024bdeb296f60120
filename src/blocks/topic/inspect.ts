import { text, utf8 } from '../../foundation/bytes.ts'
import type { EventLog, ExtentOptions, LogExtent, LogPosition } from '../../ports/event-log/event-log.ts'
import { countBetween, leaderless, positionFromText, readableEnd } from '../../ports/event-log/position.ts'
import { countRange } from '../../ports/key-value/count-rows.ts'
import type { KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { hasCode } from '../core/classify-error.ts'
import { listNames } from '../core/rows/list-names.ts'
import { readConcurrently } from '../core/rows/read-concurrently.ts'
import { hasStreams } from './event-store-topic.ts'
import { type FailingSummary, summarizeFailing } from './group/storage/failing-events.ts'
import { GroupRows, partsOf, SLOTS } from './group/storage/group-rows.ts'
import { type Lag, lagOf } from './group/storage/lag.ts'
import { decodeDeadLetter } from './group/storage/stored-dead-letter.ts'
import { StoredEventLog } from './stored-log/stored-event-log.ts'
import { externalMarkerKey, readGroupLocation } from './topic-location.ts'

/** Maximum number of active members in a group. Additional members are assigned no keys, and stand by. */
export const ACTIVE_MEMBERS_MAX = SLOTS

/** The current state of a consumer group. */
export interface GroupState extends Lag, FailingSummary {
  readonly name: string
  /** The number of members. */
  readonly members: number
  readonly processes: readonly GroupProcess[]
  readonly deadLetters: number
}

/** A member of a consumer group. */
export interface GroupProcess {
  readonly name: string
  /**
   * How many of the group's 16 slots (virtual partitions of the keys) are assigned to this member. A member with 0
   * stands by until another leaves.
   */
  readonly share: number
}

interface GroupReadOptions extends ReadOptions {
  /** Limits the events that are read to compute the lag of a group with a blocked key. */
  readonly eventsMax?: number
}

/** Returns the sorted names of the topics that have events or a consumer group. */
export async function topicNames(
  store: KeyValueStore,
  options?: ReadOptions,
  { after, limit }: { readonly after?: string | undefined; readonly limit?: number } = {},
): Promise<readonly string[]> {
  const names = new Set<string>()
  const log = new StoredEventLog(store, options)
  for await (const name of listNames(store, '+group\0', options, after))
    if (names.add(name).size === limit) break
  let count = 0
  for await (const name of listNames(store, '+topic\0', options, after)) {
    // Names that start with `+` are outbox sequences, not topics.
    if (name.startsWith('+') || (!names.has(name) && (await log.isCleared(name)))) continue
    names.add(name)
    if (++count === limit) break
  }
  return [...names].sort().slice(0, limit)
}

/**
 * Whether a topic's events are in Kafka, as detected by a process that uses only the store's built-in log. There are
 * two signs: a consumer group's offsets lie outside the built-in log, or that log is empty and the outbox relay or
 * another process has used the topic in Kafka.
 */
export async function isInExternalLog(
  store: KeyValueStore,
  log: EventLog,
  topic: string,
  options: ReadOptions,
): Promise<boolean> {
  if (!(log instanceof StoredEventLog)) return false
  const hasForeignOffsets = async (): Promise<boolean> => {
    for await (const rows of groupRows(store, topic, options)) {
      const { value } = await store.get(rows.position(0), options)
      if (value === undefined) continue
      const position = positionFromText(text(value))
      const { end } = await log.extent(topic, options)
      return position.length > end.length || position[0]! > end[0]!
    }
    return false
  }
  const isOnlyMarked = async (key: Uint8Array): Promise<boolean> =>
    (await store.get(key, options)).exists && (await log.extent(topic, options)).end[0] === 0
  const markers = [utf8(`+outbox\0${topic}`), externalMarkerKey(topic)]
  return (
    await Promise.all([hasForeignOffsets(), ...markers.map(isOnlyMarked)].map(falseIfForbidden))
  ).includes(true)
}

/**
 * Returns the log that holds a topic's events. The topic of an event store is always in the key-value store, even if
 * other topics are in Kafka.
 */
export async function logOf(
  store: KeyValueStore,
  log: EventLog,
  topic: string,
  options: ReadOptions,
): Promise<EventLog> {
  if (log instanceof StoredEventLog) return log
  return (await hasStreams(store, topic, options)) ? new StoredEventLog(store, options) : log
}

/**
 * Treats a check that fails with `forbidden` as false. A user whose role covers only one topic may lack read access to
 * the rows that the check needs.
 */
const falseIfForbidden = (check: Promise<boolean>): Promise<boolean> =>
  check.catch((error: unknown) => {
    if (hasCode(error, 'forbidden')) return false
    throw error
  })

export interface TopicSummary {
  readonly name: string
  /** The number of retained events. */
  readonly events: number
  readonly groups: readonly GroupState[]
  /** With `allowPartial`, the partitions that the counts omit. */
  readonly unavailablePartitions?: readonly number[]
}

export async function inspectTopic(
  store: KeyValueStore,
  log: EventLog,
  name: string,
  { allowPartial, ...limits }: GroupReadOptions & Pick<ExtentOptions, 'allowPartial'> = {},
): Promise<TopicSummary> {
  const { eventsMax: _eventsMax, ...readOptions } = limits
  const { start, end, withheld } = await log.extent(name, { allowPartial, findWithheld: true })
  const extent = { start, end: readableEnd(end), withheld }
  const groups: GroupState[] = []
  for await (const rows of groupRows(store, name, readOptions))
    groups.push(await groupState(store, log, rows, extent, limits))
  return { name, events: countBetween(start, extent.end) + (withheld?.count ?? 0), groups, ...omitted(end) }
}

/** Names the partitions that the end of a partial extent lacks, if there are any. */
export function omitted(end: LogPosition): Pick<TopicSummary, 'unavailablePartitions'> {
  const unavailablePartitions = leaderless(end)
  return unavailablePartitions.length === 0 ? {} : { unavailablePartitions }
}

export interface GroupSample extends GroupState {
  readonly topic: string
  /** The events are in Kafka and only the group's offsets are in the store, so the lag is unknown. */
  readonly isExternal: boolean
}

/** Yields the consumer groups of all topics. */
export function sampleGroups(
  store: KeyValueStore,
  log: EventLog,
  options: ReadOptions,
): AsyncIterable<GroupSample> {
  async function* groups() {
    for (const topic of await topicNames(store, options)) {
      const extent = await log.extent(topic, { findWithheld: true })
      for await (const rows of groupRows(store, topic, options)) yield { rows, extent }
    }
  }
  return readConcurrently(groups(), async ({ rows, extent }) => {
    const state = await groupState(store, log, rows, extent, options)
    return {
      ...state,
      topic: rows.topic,
      isExternal: (await readGroupLocation(store, rows, options)).isExternal,
    }
  })
}

/** Yields the groups that read an external log. */
export async function* externalGroups(store: KeyValueStore, options: ReadOptions): AsyncIterable<GroupRows> {
  for await (const topic of listNames(store, '+group\0', options))
    for await (const rows of groupRows(store, topic, options))
      if ((await readGroupLocation(store, rows, options)).isExternal) yield rows
}

async function* groupRows(
  store: KeyValueStore,
  topic: string,
  options: ReadOptions,
): AsyncGenerator<GroupRows> {
  for await (const name of listNames(store, `+group\0${topic}\0`, options)) yield new GroupRows(topic, name)
}

export async function groupState(
  store: KeyValueStore,
  log: EventLog,
  rows: GroupRows,
  extent: LogExtent,
  { eventsMax, ...readOptions }: GroupReadOptions,
): Promise<GroupState> {
  const names = new Map<string, string>()
  const slotCounts = new Map<string, number>()
  const pendingAtMs: number[] = []
  for await (const row of store.range(rows.membership, readOptions)) {
    const [, kind, id = ''] = partsOf(row.key)
    if (kind === 'again') {
      const { event, corruption } = decodeDeadLetter(row)
      // A malformed row is skipped here, because the group's members report it.
      if (corruption === undefined) pendingAtMs.push(event.timeMs)
    } else if (kind === 'member') names.set(id, text(row.value))
    else if (kind === 'owner') slotCounts.set(text(row.value), (slotCounts.get(text(row.value)) ?? 0) + 1)
  }
  const processes = [...names].map(([id, name]) => ({ name, share: slotCounts.get(id) ?? 0 }))
  const deadLetters = await countRange(store, rows.deadLetters, readOptions)
  const lag = await lagOf(store, log, rows, extent, { ...readOptions, ...(eventsMax && { eventsMax }) })
  // Replayed dead letters count toward the lag until they are handled.
  const events = lag.events + pendingAtMs.length
  if (lag.oldestAtMs !== undefined) pendingAtMs.push(lag.oldestAtMs)
  return {
    name: rows.group,
    members: processes.length,
    processes,
    deadLetters,
    ...(await summarizeFailing(store, rows, readOptions)),
    events,
    oldestAtMs:
      pendingAtMs.length === 0 ? undefined : pendingAtMs.reduce((left, right) => Math.min(left, right)),
  }
}
