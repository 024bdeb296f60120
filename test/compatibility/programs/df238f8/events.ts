/** Topics, consumer groups, event stores and projections. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import {
  DureError,
  type Event,
  type EventStore,
  open,
  type Projection,
  type Subscription,
  type Topic,
} from 'dure'

const directory = mkdtempSync(join(tmpdir(), 'dure-program-'))
process.on('exit', () => rmSync(directory, { recursive: true, force: true }))
const dure = await open({ directory })
const print = (what: string, ...values: unknown[]) => console.log(what, JSON.stringify(values))
const codeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'no error',
    (error) => (error instanceof DureError ? error.code : 'another error'),
  )

interface Order {
  readonly id: string
  readonly total: number
}
const orders: Topic<Order> = dure.topic('orders', { key: (order: Order) => order.id, keepMs: 3_600_000 })
const totals = dure.keyspace<number>('totals')
const first = await orders.publish({ id: 'o-1', total: 40 }, { idempotencyKey: 'first' })
const again = await orders.publish({ id: 'o-1', total: 40 }, { idempotencyKey: 'first' })
print('publish', first.cursor === again.cursor)
await orders.publish({ id: 'o-1', total: -1 })
await dure.transact((tx) => tx.publish(orders, { id: 'o-1', total: 2 }))

async function billUntil(total: number): Promise<void> {
  const billed = Promise.withResolvers<void>()
  const billing: Subscription = await orders.subscribe(
    'billing',
    async (event: Event<Order>) => {
      if (event.data.total < 0) throw new Error('negative total')
      await dure.transact(async (tx) => {
        tx.put(totals, event.key, ((await tx.get(totals, event.key)).value ?? 0) + event.data.total)
        tx.confirm(event)
      })
      print('handle', event.key, event.data.total, event.attempt)
      if (event.data.total === total) billed.resolve()
    },
    { concurrency: 4, attempts: 3, from: 'start', onError: () => 'dead-letter' },
  )
  await billed.promise
  await billing[Symbol.asyncDispose]()
  await billing.ended
}
await billUntil(2)
for (const { name, members, deadLetters } of await orders.groups()) print('group', name, members, deadLetters)
for await (const letter of orders.deadLetters('billing'))
  print('dead letter', letter.data, letter.error, await letter.replay({ data: { id: 'o-1', total: 1 } }))
await billUntil(1)
print('total', (await totals.get('o-1')).value)
for await (const { data } of orders.read({ from: first.cursor, follow: false })) print('read', data)
print('choreography', (await dure.choreography([orders]).get('o-1'))?.events.length)
const { asyncapi, operations } = await dure.asyncApi({ title: 'Shop', version: '1', topics: ['orders'] })
print('asyncApi', asyncapi.split('.')[0], operations.send_orders?.action)
print('forget, trim', await orders.forget('billing'), await orders.trim({ upTo: first.cursor }))

interface Added {
  readonly type: 'added'
  readonly count: number
  readonly unit: string
}
const carts: EventStore<{ items: number }, Added> = dure.eventStore('carts', {
  initial: { items: 0 },
  evolve: (cart: { items: number }, { count }: Added) => ({ items: cart.items + count }),
  snapshot: { every: 2, version: 1 },
  upcast: { 'added@1': (old) => ({ ...old, unit: 'piece' }) },
})
const add = (count: number) => (): Added[] => [{ type: 'added', count, unit: 'box' }]
for (const count of [1, 2, 2, 3])
  print('decide', await carts.decide('alice', add(count), { idempotencyKey: `add-${count}` }))
print('get', await carts.get('alice'), await carts.get('bob'))
print('ifLength', await codeOf(carts.decide('alice', add(9), { ifLength: 1 })))
for await (const { number, data } of carts.events('alice')) print('event', number, data)
print('upcast', await carts.upcast({ type: 'added', count: 7 }))

const sizes: Projection<Added, number> = dure.projection('sizes', {
  from: carts,
  version: 1,
  handle: async ({ key, data }, view) => view.put(key, ((await view.get(key)).value ?? 0) + data.count),
})
const projecting = await sizes.run()
for await (const { cursor } of carts.read({ follow: false })) await sizes.upTo(cursor, { waitMs: 60_000 })
for await (const { key, value } of sizes.list()) print('projection', key, value)
await projecting[Symbol.asyncDispose]()

await dure.close()
