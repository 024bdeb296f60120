import { text, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { EventLog } from '../../ports/event-log/event-log.ts'
import { countBetween, positionFromText } from '../../ports/event-log/position.ts'
import type { CallOptions, KeyRange, KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { limits, refuseArgument } from '../../ports/key-value/limits.ts'
import { numberedKey } from '../../ports/key-value/numbered-key.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { hasCode } from '../core/classify-error.ts'
import { listNames } from '../core/rows/list-names.ts'
import { keepKey } from './abandoned-topics.ts'
import { deleteSchema } from './async-api/event-schema.ts'
import { hasStreams } from './event-store-topic.ts'
import { checkNoMembers, deleteGroup } from './group/storage/forget-group.ts'
import { GroupRows } from './group/storage/group-rows.ts'
import { outboxDeadLetterRange } from './outbox-dead-letters.ts'
import { stopRetention } from './retention.ts'
import { StoredEventLog } from './stored-log/stored-event-log.ts'
import type { TopicContext } from './topic-context.ts'

/**
 * Implements `Topic.remove`. It takes several commits; if it is interrupted, calling it again completes the removal.
 */
export async function removeTopic(
  { store, log }: TopicContext,
  topic: string,
  options: CallOptions,
): Promise<boolean> {
  // Test for write access to the topic by deleting row 0 of its log, which never exists. A user who may only consume
  // thus fails here, before any consumer group is deleted.
  await store.delete(numberedKey(utf8(`+topic\0${topic}\0`), 0), options)
  // The projections of an event store are rebuilt from its topic.
  if (await hasStreams(store, topic, options))
    refuseArgument(
      `the topic ${topic} holds the events of the event store ${topic}`,
      "use the event store's trim to remove old events",
    )
  const { start, end } = await log.extent(topic, options)
  if (countBetween(start, end) > 0) await checkCanTrim(log, topic)
  const groups: GroupRows[] = []
  for await (const group of listNames(store, `+group\0${topic}\0`, options))
    groups.push(new GroupRows(topic, group))
  for (const rows of groups) {
    await checkNoMembers(store, rows, options)
    const { value } = await store.get(rows.position(0), options)
    if (
      log instanceof StoredEventLog &&
      value !== undefined &&
      positionFromText(text(value)).length > end.length
    )
      refuseArgument(
        `the events of topic ${topic} are in Kafka`,
        'pass "events" to open, or --kafka to the command',
      )
  }
  for (const rows of groups) {
    await deleteGroup(store, rows, options)
    await deleteRange(store, rows.deadLetters, options)
  }
  await deleteRange(store, prefixRange(utf8(`+published\0${topic}\0`)), options)
  const hadRefused =
    log instanceof StoredEventLog
      ? false
      : await deleteIfAllowed(store, outboxDeadLetterRange(topic), options)
  stopRetention(store, topic)
  await store.delete(keepKey(topic), options)
  await deleteSchema(store, topic, options)
  if (countBetween(start, end) > 0) await log.trim(topic, end, options)
  return groups.length > 0 || hadRefused || countBetween(start, end) > 0
}

/** Throws if the log does not allow deleting events. It is called first, so that the topic is not partly removed. */
async function checkCanTrim(log: EventLog, topic: string): Promise<void> {
  const retention = await log.retention?.(topic).catch((error: unknown) => {
    // If the user may not read the topic's configuration, skip this check. `trim` then fails later if it is not
    // allowed.
    if (!hasCode(error, 'forbidden')) throw error
  })
  if (retention?.canTrim !== false) return
  const advice = 'set its cleanup.policy to compact,delete, or use forget to delete only a consumer group'
  throw new DureError(
    'unsupported',
    `the events of the compacted topic ${topic} cannot be removed: ${advice}`,
  )
}

/** Like `deleteRange`, for rows that the user may lack access to. */
async function deleteIfAllowed(
  store: KeyValueStore,
  range: KeyRange,
  options: CallOptions,
): Promise<boolean> {
  try {
    return await deleteRange(store, range, options)
  } catch (error) {
    // A user who may remove a topic may lack access to the outbox.
    if (!hasCode(error, 'forbidden')) throw error
    return false
  }
}

/** Deletes all rows in a key range, in batches, and returns whether there were any. */
async function deleteRange(store: KeyValueStore, range: KeyRange, options: CallOptions): Promise<boolean> {
  const limit = limits.commitOperationsMax
  for (let from = range.from; ;) {
    const keys: Uint8Array[] = []
    for await (const { key } of store.range({ ...range, from }, { ...options, limit })) keys.push(key)
    if (keys.length > 0)
      await store.commit({ operations: keys.map((key) => ({ kind: 'delete', key })) }, options)
    if (keys.length < limit) return keys.length > 0 || from !== range.from
    from = keys.at(-1)!
  }
}
