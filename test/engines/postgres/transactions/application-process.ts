// An application for the workload of application transactions. It runs until it is killed, and prints a line for each COMMIT.
import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'
import { open } from '../../../../src/entries/index.ts'
import { postgres } from '../../../../src/entries/postgres.ts'
import { SeededRandom } from '../../../../src/runtime/seeded-random.ts'

/** One row of the table `ledger`, and the data of its event and its job. */
export interface Order {
  readonly client: string
  readonly number: number
  /** An idempotency key that other transactions use too. */
  readonly shared: string | null
}

const CLIENTS = 4
const [url, schema, seed, name] = process.argv.slice(2) as [string, string, string, string]
const dure = await open({ engine: postgres({ url, schema }) })
const topic = dure.topic<Order>('orders', { key: ({ client }) => client })
const queue = dure.queue<Order>('orders')
const totals = dure.keyspace<number>('totals')

async function placeOrder(tx: pg.Client, order: Order, random: SeededRandom): Promise<void> {
  const style = random.next()
  const isCounted = style < 0.1
  const keyed = order.shared === null ? {} : { idempotencyKey: order.shared }
  const options = { tx, timeoutMs: 60_000 }
  await tx.query(`insert into ${schema}.ledger values ($1, $2)`, [JSON.stringify(order), isCounted])
  if (style >= 0.5) {
    await Promise.all([
      topic.publish(order, { ...keyed, ...options }),
      queue.add(order, { ...keyed, ...options }),
    ])
    return
  }
  await dure.transact(async (own) => {
    // This takes the store's lock.
    if (isCounted) own.put(totals, 'all', ((await own.get(totals, 'all')).value ?? 0) + 1)
    own.publish(topic, order, keyed)
    own.add(queue, order, keyed)
  }, options)
}

async function runClient(client: string): Promise<never> {
  const random = new SeededRandom(Number(seed), client)
  const tx = new pg.Client(url)
  await tx.connect()
  for (let number = 0; ;) {
    await tx.query('begin')
    for (let left = random.integer(1, 3); left > 0; left--) {
      const shared = random.next() < 0.2 ? `key-${random.integer(0, 30)}` : null
      await tx.query('savepoint one')
      await placeOrder(tx, { client, number: number++, shared }, random)
      await tx.query(random.next() < 0.15 ? 'rollback to one' : 'release one')
    }
    await sleep(random.next() < 0.05 ? 150 : random.integer(0, 10))
    if (random.next() < 0.25) await tx.query('rollback')
    else console.log((await tx.query('commit')).command)
  }
}

await Promise.all(Array.from({ length: CLIENTS }, (_, i) => runClient(`${name}.${i}`)))
