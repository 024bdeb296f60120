import { countRange } from '../../ports/key-value/count-rows.ts'
import type { KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { readConcurrently } from '../core/rows/read-concurrently.ts'
import { outboxDeadLetterRange, outboxTopicNames } from '../topic/outbox-dead-letters.ts'
import { type Backlog, backlogOf } from './backlog.ts'

/** Yields the backlog and the number of dead letters of each topic's outbox. */
export const sampleOutbox = (
  store: KeyValueStore,
  options: ReadOptions,
): AsyncIterable<Backlog & { readonly topic: string; readonly deadLetters: number }> =>
  readConcurrently(outboxTopicNames(store, options), async (topic) => ({
    topic,
    ...(await backlogOf(store, topic, options)),
    deadLetters: await countRange(store, outboxDeadLetterRange(topic), options),
  }))
