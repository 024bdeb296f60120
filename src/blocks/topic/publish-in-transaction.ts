import { utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { NewEvent } from '../../ports/event-log/event-log.ts'
import type { CallOptions, Operation } from '../../ports/key-value/key-value-store.ts'
import { absent } from '../../ports/key-value/version.ts'
import { createInSql } from '../transaction/join.ts'
import type { OpenTransaction } from '../transaction/open-transaction.ts'
import type { TopicContext } from './topic-context.ts'

const IDEMPOTENCY_TTL_MS = 24 * 60 * 60_000

/**
 * Marks an idempotency key as used. It is the row that `appendOnce` of the stored log writes, so a key is shared with
 * calls outside transactions.
 */
export const publishedMarker = (topic: string, idempotencyKey: string, { id }: NewEvent): Operation => ({
  kind: 'put',
  key: utf8(`+published\0${topic}\0${idempotencyKey}`),
  value: utf8(id),
  ttlMs: IDEMPOTENCY_TTL_MS,
})

/** Appends an event inside the application's SQL transaction. For a topic in Kafka, it is appended to the outbox. */
export function publishInSql(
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
  if (idempotencyKey === undefined) return createInSql(context, { operations: [append] }, call)
  const marker = publishedMarker(topic, idempotencyKey, event)
  return createInSql(
    context,
    { operations: [append, marker], unused: { key: marker.key, version: absent } },
    call,
  )
}
