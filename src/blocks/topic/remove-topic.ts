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
import { deleteSchema } from './async-api/event-schema.ts'
import { checkNoMembers, deleteGroup } from './group/forget-group.ts'
import { GroupRows } from './group/group-rows.ts'
import { outboxDeadLetterRange } from './outbox-dead-letters.ts'
import { StoredEventLog } from './stored-log/stored-event-log.ts'
import type { TopicContext } from './topic-context.ts'

/** See `Topic.remove`. It takes several commits, and a second call completes one that was interrupted. */
export async function removeTopic(
  { store, log }: TopicContext,
  topic: string,
  options: CallOptions,
): Promise<boolean> {
  // No sequence has a row 0. Deleting it tests for write access, before a user who may only consume deletes any group.
  await store.delete(numberedKey(utf8(`+topic\0${topic}\0`), 0), options)
  await checkNoEventStore(store, topic, options)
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
    log instanceof StoredEventLog ? false : await deleteOutboxDeadLetters(store, topic, options)
  await deleteSchema(store, topic, options)
  if (log instanceof StoredEventLog) await log.clear(topic, options)
  else if (countBetween(start, end) > 0) await log.trim(topic, end, options)
  return groups.length > 0 || hadRefused || countBetween(start, end) > 0
}

/** Throws if the log cannot be trimmed, before anything is deleted. */
async function checkCanTrim(log: EventLog, topic: string): Promise<void> {
  const retention = await log.retention?.(topic).catch((error: unknown) => {
    // Without the permission to read the configuration, `trim` finds out.
    if (!hasCode(error, 'forbidden')) throw error
  })
  if (retention?.canTrim !== false) return
  const advice = 'set its cleanup.policy to compact,delete, or use forget to delete only a consumer group'
  throw new DureError(
    'unsupported',
    `the events of the compacted topic ${topic} cannot be removed: ${advice}`,
  )
}

/** Returns whether there were any. */
async function deleteOutboxDeadLetters(
  store: KeyValueStore,
  topic: string,
  options: CallOptions,
): Promise<boolean> {
  try {
    return await deleteRange(store, outboxDeadLetterRange(topic), options)
  } catch (error) {
    // The role for removing a topic does not include the outbox. The dead letters then stay listed.
    if (!hasCode(error, 'forbidden')) throw error
    return false
  }
}

/** An event store publishes to the topic of the same name, and its projections are rebuilt from that topic. */
async function checkNoEventStore(store: KeyValueStore, name: string, options: CallOptions): Promise<void> {
  try {
    for await (const _ of store.range(prefixRange(utf8(`+stream\0${name}\0`)), { ...options, limit: 1 }))
      refuseArgument(
        `the topic ${name} holds the events of the event store ${name}`,
        'use trim to remove old events',
      )
  } catch (error) {
    // The role for removing a topic does not include reading event stores.
    if (!hasCode(error, 'forbidden')) throw error
  }
}

/** Returns whether the range had rows. */
async function deleteRange(store: KeyValueStore, range: KeyRange, options: CallOptions): Promise<boolean> {
  const limit = limits.commitOperationsMax
  for (let from = range.from; ; ) {
    const keys: Uint8Array[] = []
    for await (const { key } of store.range({ ...range, from }, { ...options, limit })) keys.push(key)
    if (keys.length > 0)
      await store.commit({ operations: keys.map((key) => ({ kind: 'delete', key })) }, options)
    if (keys.length < limit) return keys.length > 0 || from !== range.from
    from = keys.at(-1)!
  }
}
