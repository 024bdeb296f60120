import type { DeadLetter } from '../blocks/queue/dead-letters.ts'
import type { DeadEvent } from '../blocks/topic/group/dead-letters.ts'
import { topicNames } from '../blocks/topic/inspect.ts'
import type { KeyValueStore } from '../ports/key-value/key-value-store.ts'
import { Dure } from './dure.ts'

/** A job or an event that was given up. People know an event by its key. */
export type AnyDeadLetter = DeadLetter & { readonly topic?: string; readonly key?: string }

/** The dead letters of a queue, and those of the groups with that name of all topics. */
export async function* findDeadLetters(
  store: KeyValueStore,
  name: string,
  options: { readonly timeoutMs: number },
): AsyncIterable<AnyDeadLetter> {
  const dure = new Dure(store)
  yield* dure.queue(name).deadLetters(options)
  for (const topic of await topicNames(store, options)) {
    for await (const letter of dure.topic(topic).deadLetters(name)) yield fromEvent(topic, letter)
  }
}

const fromEvent = (topic: string, { publishedAtMs, ...letter }: DeadEvent<unknown>): AnyDeadLetter => ({
  ...letter,
  topic,
  addedAtMs: publishedAtMs,
  // What an event is replayed with takes the place of its data, and options of a call are none.
  replay: () => letter.replay(),
  discard: () => letter.discard(),
})
