import { Dure } from '../app/dure.ts'
import { eventStoreNames } from '../blocks/event-store/inspect.ts'
import { StoredEventLog } from '../blocks/topic/stored-log/stored-event-log.ts'
import { DureError } from '../foundation/errors.ts'
import type { EventLog } from '../ports/event-log/event-log.ts'
import type { CallOptions, KeyValueStore } from '../ports/key-value/key-value-store.ts'
import { type CommandContext, withStore } from './command-context.ts'
import { kafkaOptions } from './kafka-options.ts'
import type { GlobalOptions } from './options.ts'

interface Topics {
  readonly store: KeyValueStore
  /** The event log: the store itself, or Kafka if `--kafka` is given. */
  readonly log: EventLog
  readonly dure: Dure
}

/** Calls `run` with the store and the event log of its topics. */
export function withTopics<Result>(
  context: CommandContext,
  options: GlobalOptions,
  command: string,
  run: (topics: Topics) => Promise<Result>,
): Promise<Result> {
  return withStore(context, options, command, async (store) => {
    const call = { timeoutMs: options.timeoutMs }
    const stored = new StoredEventLog(store, call)
    if (options.kafka === undefined) return run({ store, log: stored, dure: new Dure(store) })
    const { kafka } = await import('../engines/kafka/kafka.ts')
    await using elsewhere = await kafka(kafkaOptions(options.kafka, context.shell.env)).open()
    const eventStores = await readableEventStores(store, call)
    const logOf = (topic: string): EventLog => (eventStores.has(topic) ? stored : elsewhere)
    const events: EventLog & AsyncDisposable = {
      guarantees: elsewhere.guarantees,
      append: (topic, ...rest) => logOf(topic).append(topic, ...rest),
      partitioner: elsewhere.partitioner,
      history: elsewhere.history,
      read: (topic, ...rest) => logOf(topic).read(topic, ...rest),
      extent: (topic, ...rest) => logOf(topic).extent(topic, ...rest),
      trim: (topic, ...rest) => logOf(topic).trim(topic, ...rest),
      retention: async (topic) => logOf(topic).retention?.(topic),
      [Symbol.asyncDispose]: () => elsewhere[Symbol.asyncDispose](),
    }
    return await run({ store, log: events, dure: new Dure(store, undefined, { events }) })
  })
}

/**
 * Returns the names of the event stores (used for event sourcing). Their events are always in Dure's key-value store,
 * even when ordinary topics are in Kafka.
 */
async function readableEventStores(store: KeyValueStore, call: CallOptions): Promise<ReadonlySet<string>> {
  const names = new Set<string>()
  try {
    for await (const name of eventStoreNames(store, call)) names.add(name)
  } catch (error) {
    // Ignore `forbidden`. A user with access to only one topic cannot list the event stores, but the command must still
    // work for that topic.
    if (!(error instanceof DureError && error.code === 'forbidden')) throw error
  }
  return names
}
