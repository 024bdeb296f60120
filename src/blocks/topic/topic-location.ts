import { text, utf8 } from '../../foundation/bytes.ts'
import type { EventLog } from '../../ports/event-log/event-log.ts'
import type { KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { hasCode, isTransient } from '../core/classify-error.ts'
import { errorText } from '../core/error-text.ts'
import { logOf } from '../core/monitor.ts'
import { listNames } from '../core/rows/list-names.ts'
import type { ReadKey } from '../transaction/participant.ts'
import { isEventStore } from './event-store-topic.ts'
import { TopicReplacedError } from './group/move/reports.ts'
import { GroupRows } from './group/storage/group-rows.ts'
import { StoredEventLog } from './stored-log/stored-event-log.ts'
import type { TopicContext } from './topic-context.ts'

// Each process decides with its `events` option whether topics are in the store or in an external log. These checks
// detect processes that disagree, and offsets that belong to another log.

export type Located = Pick<TopicContext, 'store' | 'log' | 'runtime' | 'monitor'>

const RECHECK_MS = 60_000
/** How long a transaction waits for a read on another connection. */
const OTHER_CONNECTION_MS = 1_000
const TOPICS_MAX = 10_000
const OPEN_WITH_EVENTS = 'pass "events" to open, as the other processes do'

/** Marks a topic as external. It is the row of the empty idempotency key, which is unused and open to publishers. */
export const externalMarkerKey = (topic: string): Uint8Array => utf8(`+published\0${topic}\0`)

/** For each topic that has passed its check, the time at which the next one is due. */
const dueAtMsByLog = new WeakMap<EventLog, Map<string, number>>()
/** The first checks that are running. A burst of publishes shares one. */
const firstChecksByLog = new WeakMap<EventLog, Map<string, Promise<void>>>()

/**
 * Marks the topic if this process has an external log, and otherwise refuses a topic that is marked. Returns a promise
 * if the caller must wait for the result. Once a check has passed, the next runs in the background a minute later.
 *
 * A transaction passes its own `read`, because it may hold the last connection of a pooler. That is only the second
 * choice, because serializable transactions that read the store abort each other.
 */
export function checkLocation(context: Located, topic: string, read?: ReadKey): Promise<void> | undefined {
  const { store, log, runtime } = context
  const dueAtMs = dueAtMsByLog.getOrInsertComputed(log, () => new Map())
  const nowMs = runtime.clock.monotonicMs()
  if (nowMs < (dueAtMs.get(topic) ?? nowMs)) return undefined
  const postpone = (): void => {
    if (dueAtMs.size >= TOPICS_MAX) dueAtMs.clear()
    dueAtMs.set(topic, runtime.clock.monotonicMs() + RECHECK_MS)
  }
  const get: ReadKey = (key) => store.get(key)
  const isStored = log instanceof StoredEventLog
  if (isStored && !dueAtMs.has(topic)) {
    if (read !== undefined) return refuseIfMarked(outsideOr(read, store), topic).then(postpone)
    const running = firstChecksByLog.getOrInsertComputed(log, () => new Map())
    return running.getOrInsertComputed(topic, () =>
      refuseIfMarked(get, topic)
        .then(postpone)
        .finally(() => running.delete(topic)),
    )
  }
  postpone()
  // Kafka must not depend on the store, so nothing waits for the marker. A later call repeats the write.
  if (!isStored)
    store.put(externalMarkerKey(topic), utf8('')).catch((err: unknown) => reportUnmarked(context, topic, err))
  else
    refuseIfMarked(get, topic).catch((error: unknown) => hasCode(error, 'invalid') && dueAtMs.delete(topic))
  return undefined
}

function reportUnmarked(context: Located, topic: string, err: unknown): void {
  // A consumer's role does not cover the marker, and a client may close right after its publish.
  if (hasCode(err, 'forbidden') || hasCode(err, 'closed')) return
  const where = `topic ${topic}`
  logOf(context).warnOnce(
    { event: 'retrying', where, err },
    `${where}: could not record in the store that the topic is in Kafka, so a process without "events" is not refused yet. A call after a minute retries it: ${errorText(err)}`,
    `unmarked ${topic}`,
  )
}

const outsideOr =
  (read: ReadKey, store: KeyValueStore): ReadKey =>
  (key) =>
    store.get(key, { timeoutMs: OTHER_CONNECTION_MS }).catch((error: unknown) => {
      if (!isTransient(error)) throw error
      return read(key)
    })

async function refuseIfMarked(read: ReadKey, topic: string): Promise<void> {
  try {
    if ((await read(externalMarkerKey(topic))).exists) refuseExternal(topic)
  } catch (error) {
    // The role of a publisher covers the marker. Without it, the write decides.
    if (!hasCode(error, 'forbidden')) throw error
  }
}

/** Refuses a new stored group if the topic's first other group is external. Consumers may not read the topic's marker. */
export async function checkOtherGroup(store: KeyValueStore, { topic, group }: GroupRows): Promise<void> {
  for await (const other of listNames(store, `+group\0${topic}\0`)) {
    if (other === group) continue
    const { exists } = await store.get(new GroupRows(topic, other).logId)
    // An event store is never in Kafka.
    if (exists && !(await isEventStore(store, topic))) refuseExternal(topic)
    return
  }
}

const refuseExternal = (topic: string): never =>
  refuseArgument(
    `the topic ${topic} is in Kafka, but this process keeps its events in the store`,
    `${OPEN_WITH_EVENTS}; to move the topic back, forget its groups, and call topic.remove() without "events"`,
  )

/** Reads whether a group's offsets belong to an external log, and the position of its first slot. */
export async function readGroupLocation(
  store: KeyValueStore,
  rows: GroupRows,
  options?: ReadOptions,
): Promise<{ readonly isExternal: boolean; readonly position: string }> {
  const [marker, { value }] = await Promise.all([
    store.get(rows.logId, options),
    store.get(rows.position(0), options),
  ])
  const position = value === undefined ? '' : text(value)
  // A group of an earlier release has no marker, but only an external log has several partitions.
  return { isExternal: marker.exists || /^\d+(\.\d+)+$/.test(position), position }
}

/** Throws `invalid` if the offsets of an existing group count the events of another log than this process reads. */
export async function checkGroupLocation({ store, log }: TopicContext, rows: GroupRows): Promise<void> {
  const { isExternal, position } = await readGroupLocation(store, rows)
  if (log instanceof StoredEventLog) {
    if (isExternal)
      refuseArgument(
        `the ${rows.where} reads its events from Kafka`,
        `${OPEN_WITH_EVENTS}, or --kafka to the command`,
      )
  } else if (!isExternal) {
    const [storedEnd = 0] = (await new StoredEventLog(store).extent(rows.topic)).end
    if (!/^\d+$/.test(position) || Number(position) > storedEnd) return
    // Offset 0 of an empty stored topic may equally belong to an external topic with one partition.
    if (storedEnd === 0 && (await log.extent(rows.topic, { allowPartial: true })).end.length === 1) return
    refuseArgument(
      `the ${rows.where} reads its events from the store, so its offsets do not apply to Kafka`,
      'use a new group name, or finish the stored events without "events" and then forget the group',
    )
  }
}

/** Records the id of the external topic that a group reads. If it has changed, calls `restart` instead, or throws. */
export async function recordLogId(
  context: TopicContext,
  rows: GroupRows,
  id: string,
  restart?: () => Promise<void>,
): Promise<void> {
  const { value } = await context.store.get(rows.logId)
  const recorded = value === undefined ? '' : text(value)
  if (recorded === id) return
  if (recorded === '') return void (await context.store.put(rows.logId, utf8(id)))
  // Only an operator knows whether the new topic is a mirror with the same offsets.
  if (restart === undefined) throw new TopicReplacedError(rows)
  return restart()
}
