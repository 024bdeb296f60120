import { utf8 } from '../../foundation/bytes.ts'
import type { KeyRange, KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { listNames } from '../core/rows/list-names.ts'
import { type DeadEvent, type EventCodec, toDeadEvent } from './group/dead-letters.ts'
import { outboxTopic } from './stored-log/outbox-topic.ts'
import { StoredEventLog } from './stored-log/stored-event-log.ts'

// These rows share a key prefix with the relay's position, so the relay's role may access them.
const SPACE = '+outbox\0'
const prefixOf = (topic: string): string => `${SPACE}${topic}\0dead\0`

/** The row of a refused event. Like a group's dead letter, its key ends with a partition and an offset: the outbox's. */
export const outboxDeadLetterKey = (topic: string, offset: number): Uint8Array =>
  utf8(`${prefixOf(topic)}0\0${`${offset}`.padStart(15, '0')}`)

export const outboxDeadLetterRange = (topic: string): KeyRange => prefixRange(utf8(prefixOf(topic)))

/** See `Topic.outboxDeadLetters`. It needs only the store: a relay forwards the replayed events. */
export async function* outboxDeadLetters<Data>(
  store: KeyValueStore,
  topic: string,
  codec: EventCodec<Data>,
): AsyncIterable<DeadEvent<Data>> {
  const outbox = new StoredEventLog(store)
  for await (const row of store.range(outboxDeadLetterRange(topic)))
    yield await toDeadEvent(store, row, codec, ({ event }) => outbox.operation(outboxTopic(topic), [event]))
}

/** Lists the topics that have ever had an event in the outbox. */
export const outboxTopicNames = (store: KeyValueStore, options?: ReadOptions): AsyncIterable<string> =>
  listNames(store, `+topic\0${outboxTopic('')}`, options)
