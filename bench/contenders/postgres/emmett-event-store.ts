import { createRequire } from 'node:module'
import { COUNT_SQL, CREATE_SQL, type EventStorePeer, evolve, newEvent } from '../event-stores.ts'

export const NO_EMMETT =
  'Emmett was not found: install it with `npm install --no-save @event-driven-io/emmett-postgresql@0.42.0`'

/** The parts of Emmett that are used here: it is not a dependency of the project. */
interface Consumer {
  projector(options: object): void
  reactor(options: object): void
  start(): Promise<void>
  stop(): Promise<void>
}
interface Store {
  appendToStream(stream: string, events: readonly object[]): Promise<unknown>
  readStream(stream: string): Promise<{ readonly events: readonly unknown[] }>
  consumer(): Consumer
  close(): Promise<void>
}
interface Emmett {
  getPostgreSQLEventStore(url: string): Store
  postgreSQLRawSQLProjection(options: object): object
  CommandHandler(options: object): (store: Store, stream: string, decide: () => object) => Promise<unknown>
  sql(text: string, ...values: unknown[]): unknown
}

function load(): Emmett | undefined {
  const require = createRequire(import.meta.url)
  try {
    const names = ['dumbo', 'emmett', 'emmett-postgresql']
    return Object.assign({}, ...names.map((name) => require(`@event-driven-io/${name}`)))
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'MODULE_NOT_FOUND') return undefined
    throw error
  }
}

/** Returns undefined if Emmett is not installed. */
export function connectEmmett(url: string): EventStorePeer | undefined {
  const emmett = load()
  if (emmett === undefined) return undefined
  const store = emmett.getPostgreSQLEventStore(url)
  const handle = emmett.CommandHandler({ evolve, initialState: () => 0 })
  const consume = async (add: (consumer: Consumer) => void): Promise<AsyncDisposable> => {
    const consumer = store.consumer()
    add(consumer)
    const running = consumer.start()
    return { [Symbol.asyncDispose]: () => consumer.stop().then(() => running) }
  }
  const projectionOf = (onEvent: () => void): object =>
    emmett.postgreSQLRawSQLProjection({
      name: 'counts',
      canHandle: ['added'],
      init: () => emmett.sql(CREATE_SQL),
      evolve({ metadata }: { metadata: { streamName: string } }) {
        onEvent()
        return emmett.sql(COUNT_SQL.replace('$1', '%L'), metadata.streamName)
      },
    })
  return {
    library: 'Emmett',
    append: (stream) => store.appendToStream(stream, [newEvent()]),
    command: (stream) => handle(store, stream, newEvent),
    read: async (stream) => (await store.readStream(stream)).events.length,
    project: (onEvent) =>
      consume((consumer) => consumer.projector({ processorId: 'counts', projection: projectionOf(onEvent) })),
    subscribe: (onEvent) =>
      consume((consumer) => consumer.reactor({ processorId: 'count', eachMessage: onEvent })),
    [Symbol.asyncDispose]: () => store.close(),
  }
}
