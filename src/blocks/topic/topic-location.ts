import { text, utf8 } from '../../foundation/bytes.ts'
import type { EventLog } from '../../ports/event-log/event-log.ts'
import type { KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { logOf } from '../core/monitor.ts'
import { listNames } from '../core/rows/list-names.ts'
import { moveCommand } from './group/move/reports.ts'
import { GroupRows } from './group/storage/group-rows.ts'
import { StoredEventLog } from './stored-log/stored-event-log.ts'
import type { TopicContext } from './topic-context.ts'

// Each process decides with its `events` option whether topics are in the store or in an external log. These checks
// detect processes that disagree, and offsets that belong to another log.

const RECHECK_MS = 60_000
/** The marker expires, so that a topic can return to the store. */
const MARKER_TTL_MS = 7 * 24 * 3_600_000
const TOPICS_MAX = 10_000
const OPEN_WITH_EVENTS = 'pass "events" to open, as the other processes do'

/** Marks a topic as external. It is the row of the empty idempotency key, which is unused and open to publishers. */
export const externalMarkerKey = (topic: string): Uint8Array => utf8(`+published\0${topic}\0`)

const dueAtMsByLog = new WeakMap<EventLog, Map<string, number>>()

/**
 * Marks the topic if this process has an external log, and otherwise warns if it is marked. It runs in the background,
 * at most once a minute.
 */
export function compareLocation(context: TopicContext, topic: string): void {
  const { store, log, runtime } = context
  const dueAtMs = dueAtMsByLog.get(log) ?? new Map<string, number>()
  const nowMs = runtime.clock.monotonicMs()
  if (nowMs < (dueAtMs.get(topic) ?? nowMs)) return
  if (dueAtMs.size === TOPICS_MAX) dueAtMs.clear()
  dueAtMsByLog.set(log, dueAtMs.set(topic, nowMs + RECHECK_MS))
  const compare = async (): Promise<void> => {
    const key = externalMarkerKey(topic)
    if (!(log instanceof StoredEventLog)) await store.put(key, utf8(''), { ttlMs: MARKER_TTL_MS })
    else if ((await store.get(key)).exists) warnOfSplit(context, topic)
  }
  // A consumer's role does not cover the marker. After any other error, a later call repeats the check.
  compare().catch(() => undefined)
}

/** Warns a new stored group if the topic's first other group is external. Consumers may not read the topic's marker. */
export async function compareWithOtherGroup(
  context: TopicContext,
  { topic, group }: GroupRows,
): Promise<void> {
  for await (const other of listNames(context.store, `+group\0${topic}\0`)) {
    if (other === group) continue
    if ((await context.store.get(new GroupRows(topic, other).logId)).exists) warnOfSplit(context, topic)
    return
  }
}

function warnOfSplit(context: TopicContext, topic: string): void {
  const where = `topic ${topic}`
  const message = `${where}: this process keeps its events in the store, and others in Kafka, so they miss each other's events: ${OPEN_WITH_EVENTS}`
  logOf(context).warn({ event: 'topic-split', where }, message)
}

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

/** Records the id of the external topic that a group reads. If it has changed, calls `restart` instead, or logs an error. */
export async function recordLogId(
  context: TopicContext,
  rows: GroupRows,
  id: string,
  restart?: () => Promise<void>,
): Promise<void> {
  const { value } = await context.store.get(rows.logId)
  const recorded = value === undefined ? '' : text(value)
  if (recorded === id) return
  if (recorded !== '' && restart !== undefined) return restart()
  // The group continues, because a mirror of a topic may have the same offsets under another id.
  if (recorded !== '') {
    const { where } = rows
    const message = `${where}: the Kafka topic was recreated or is on another cluster, and the group skips the events before its old offsets: to handle them, run ${moveCommand(rows, 'start')}`
    logOf(context).error({ event: 'topic-replaced', where }, message)
    await context.store.put(rows.replaced, utf8(''))
  }
  await context.store.put(rows.logId, utf8(id))
}
