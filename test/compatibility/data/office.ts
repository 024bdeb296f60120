import { Hono } from 'hono'
import type { participant } from '../../../src/entries/hono.ts'
import type { Dure, KeyValueStore, Steps, Tx } from '../../../src/entries/index.ts'
import type { nodeTime } from '../../../src/runtime/node/node-time.ts'

/** Requests to this URL stay in the process: the runtime's `fetch` passes them to the participant. */
export const HOLD_URL = 'http://127.0.0.1/hold'

/** The code that runs the application: that of a release, or today's. */
export interface Library {
  readonly Dure: typeof Dure
  readonly participant: typeof participant
  readonly runtime: typeof nodeTime
}

export type Office = ReturnType<typeof defineOffice>

export const tenantOf = (data: string): string => data.split('/')[0]!

/**
 * A second application in the test data, which uses the features that `3f3a729` added. As in `defineShop`, `effect` stands
 * for a call to another service, and may throw or hang.
 */
export function defineOffice(library: Library, store: KeyValueStore, effect: (name: string) => unknown) {
  const app = new Hono()
  const dure = new library.Dure(store, {
    ...library.runtime,
    fetch: async (url, init) => app.request(url, init),
  })
  /** How often each effect was committed. */
  const ledger = dure.keyspace<number>('ledger')
  const count = async (tx: Tx, name: string) =>
    tx.put(ledger, name, ((await tx.get(ledger, name)).value ?? 0) + 1)
  const commit = async (name: string, idempotencyKey: string) => {
    await dure.transact((tx) => count(tx, name), { idempotencyKey })
    await effect(name)
  }
  const phase = (name: string) => async (tx: Tx, item: string) => {
    await effect(`${name} ${item}`)
    await count(tx, `${name} ${item}`)
  }
  const holder = { try: phase('try'), confirm: phase('confirm'), cancel: phase('cancel') }
  app.post('/hold', library.participant<string>(dure, holder))

  const pages = dure.queue<string, string>('pages')
  const book = (steps: Steps) =>
    steps.step('book', () => 'booked', { undo: ({ key }) => commit(`undo ${key}`, key) })
  const booking = dure.saga('booking', book)
  const plans = {
    pay: (steps: Steps) => steps.step('pay', ({ key }) => commit(key, key).then(() => 'paid')),
    fail: (steps: Steps) => book(steps).then(() => Promise.reject(new Error('no seats'))),
    child: (steps: Steps) =>
      steps.call('hotel', booking, undefined).then(() => steps.receive<string>('note')),
    async 'fan out'(steps: Steps) {
      const inputs = [1, 2, 3].map((page) => `${steps.id}/${page}`)
      return (
        await steps.jobs('print', pages, inputs, { undo: ({ key }) => commit(`undo ${key}`, key) })
      ).join()
    },
  }
  return {
    dure,
    ledger,
    pages,
    booking,
    trip: dure.saga('trip', (steps, plan: keyof typeof plans) => plans[plan](steps), { key: () => 'acme' }),
    hooks: dure.queue<string, string>('hooks', { key: tenantOf, perKey: { concurrency: 1 } }),
    renders: dure.queue<string, string>('renders', { key: tenantOf, perKey: { concurrency: 3 } }),
    search: dure.queue<string, string>('search'),
    digests: dure.queue<string, string>('digests'),
    logins: dure.limiter('logins', { count: 3, perMs: 86_400_000 }),
    users: dure.keyspace<{ email: string; age: number }>('users', {
      indexes: { email: { by: (user) => user.email, unique: true }, age: { by: (user) => user.age } },
    }),
  }
}
