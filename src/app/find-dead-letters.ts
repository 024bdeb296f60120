import type { DeadLetter } from '../blocks/queue/dead-letter/dead-letters.ts'
import type { DeadEvent } from '../blocks/topic/group/storage/dead-letters.ts'
import { topicNames } from '../blocks/topic/inspect.ts'
import { outboxTopicNames } from '../blocks/topic/outbox-dead-letters.ts'
import { isResourceName } from '../foundation/resource-name.ts'
import type { KeyValueStore } from '../ports/key-value/key-value-store.ts'
import { Dure } from './dure.ts'

/**
 * The name to pass instead of a queue or consumer group name to get the dead letters of the outbox. No queue or
 * consumer group can have this name.
 */
export const OUTBOX = '+outbox'

/** A dead-lettered job or event. Only events have `topic` and `key`. */
export type AnyDeadLetter = DeadLetter & { readonly topic?: string; readonly key?: string }

/**
 * Yields the dead letters of the queue called `name`, then those of every consumer group called `name`, in any topic.
 * If `after` is given, the list starts after the dead letter with that id.
 */
export async function* findDeadLetters(
  store: KeyValueStore,
  name: string,
  { timeoutMs, after }: { readonly timeoutMs: number; readonly after?: string | undefined },
): AsyncIterable<AnyDeadLetter> {
  if (after !== undefined) {
    // The dead letters of a consumer group are not sorted by id, so this scans them until it finds `after`.
    let isFound = false
    for await (const letter of findDeadEvents(store, name, { timeoutMs })) {
      if (isFound) yield letter
      else isFound = letter.id === after
    }
    if (isFound) return
  }
  if (name !== OUTBOX) yield* new Dure(store).queue(name).deadLetters({ timeoutMs, after })
  yield* findDeadEvents(store, name, { timeoutMs })
}

/** Yields the dead letters of the consumer group with this name, or of the outbox, in every topic. */
export async function* findDeadEvents(
  store: KeyValueStore,
  group: string,
  options: { readonly timeoutMs: number },
): AsyncIterable<AnyDeadLetter> {
  const dure = new Dure(store)
  if (group === OUTBOX) {
    for await (const topic of outboxTopicNames(store, options))
      for await (const letter of dure.topic(topic).outboxDeadLetters()) yield fromEvent(topic, letter)
    return
  }
  // A queue can have a name that no consumer group can have.
  if (!isResourceName(group)) return
  for (const topic of await topicNames(store, options)) {
    for await (const letter of dure.topic(topic).deadLetters(group)) yield fromEvent(topic, letter)
  }
}

const fromEvent = (topic: string, { publishedAtMs, ...letter }: DeadEvent<unknown>): AnyDeadLetter => ({
  ...letter,
  topic,
  addedAtMs: publishedAtMs,
  // These wrappers pass no arguments on, because an event's `replay` would treat call options as replacement data.
  replay: () => letter.replay(),
  discard: () => letter.discard(),
})
