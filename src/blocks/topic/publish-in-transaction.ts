import { DureError } from '../../foundation/errors.ts'
import type { NewEvent } from '../../ports/event-log/event-log.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { absent } from '../../ports/key-value/version.ts'
import { type OpenTransaction, sqlTransactionOf } from '../core/orm-adapters/open-transaction.ts'
import { createInSql } from '../transaction/join.ts'
import { publishedMarker } from './stored-log/stored-event-log.ts'
import type { TopicContext } from './topic-context.ts'
import { checkLocation } from './topic-location.ts'

/** Appends an event inside the application's SQL transaction. For a topic in Kafka, it is appended to the outbox. */
export async function publishInSql(
  context: TopicContext,
  topic: string,
  event: NewEvent,
  {
    idempotencyKey,
    ...call
  }: CallOptions & { readonly tx: OpenTransaction; readonly idempotencyKey: string | undefined },
): Promise<void> {
  const append = context.log.operation?.(topic, [event])
  if (append === undefined) {
    throw new DureError(
      'unsupported',
      `the events of topic ${topic} are not in the store: publish without tx`,
    )
  }
  const { store } = context
  const inTransaction = { ...call, tx: sqlTransactionOf(call.tx, store) }
  const checking = checkLocation(context, topic, (key) => store.get(key, inTransaction))
  if (checking !== undefined) await checking
  if (idempotencyKey === undefined) return createInSql(context, { operations: [append] }, call)
  const marker = publishedMarker(topic, idempotencyKey, event)
  return createInSql(
    context,
    { operations: [append, marker], unused: { key: marker.key, version: absent } },
    call,
  )
}
