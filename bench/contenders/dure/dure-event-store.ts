import { postgres } from '../../../src/entries/databases.ts'
import { COUNT_SQL, CREATE_SQL, type EventStorePeer, evolve, newEvent } from '../event-stores.ts'
import { openAt } from './open-at.ts'

const CALL = { timeoutMs: 60_000 }

export async function connectDureEventStore(url: string): Promise<EventStorePeer> {
  const dure = await openAt(url)
  const into = postgres(url)
  const uncached = () => dure.eventStore('carts', { initial: 0, evolve })
  const carts = uncached()
  return {
    library: 'Dure',
    append: (stream) => carts.decide(stream, () => [newEvent()], CALL),
    command: (stream) => uncached().decide(stream, () => [newEvent()], CALL),
    read: async (stream) => (await Array.fromAsync(carts.events(stream, CALL))).length,
    project: (onEvent) =>
      dure
        .projection('counts', {
          from: carts,
          into,
          version: 1,
          create: (sql) => sql.query(CREATE_SQL, []),
          handle: ({ key }, sql) => sql.query(COUNT_SQL, [key]).then(onEvent),
        })
        .run(),
    subscribe: (onEvent) => carts.subscribe('count', onEvent),
    [Symbol.asyncDispose]: () => dure.close().then(() => into.close()),
  }
}
