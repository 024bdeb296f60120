import type { Dure } from 'dure'
import { sessions } from 'dure/hono'
import type { Hono } from 'hono'
import { type Dialect, Kysely, sql } from 'kysely'
import { CUSTOMERS, missing, placeOrders } from './customer.ts'
import type { Narrator } from './narrator.ts'
import { showPartition } from './partition.ts'
import { runDure } from './run-dure.ts'
import type { Partition, Setup } from './servers.ts'
import { shop, tables } from './shop.ts'
import { waitUntil } from './wait-until.ts'

/** The shop on a primary with replicas: stale reads, sessions, a network partition and a failover. */
export async function showReplicas(dure: Dure, setup: Setup, narrator: Narrator): Promise<void> {
  await using cleanup = new AsyncDisposableStack()
  const untilPartition = cleanup.use(new AsyncDisposableStack())
  const connect = (url: string, stack: AsyncDisposableStack): Dialect =>
    stack.adopt(setup.bare(url), (pool) => pool.end()).dialect
  const primary = connect(setup.servers.urls[0]!, untilPartition)
  const replicas = setup.servers.urls.slice(1).map((url) => connect(url, cleanup))
  await createTables(primary, replicas)

  narrator.begin('lag', CUSTOMERS)
  const plain = (replicas.length > 0 ? replicas : [primary]).map((reads) =>
    shop(() => ({ writes: primary, reads })),
  )
  narrator.lag({ missing: await missing(plain, 'before'), replicas: replicas.length })
  if (setup.partition !== undefined) narrator.paused(await orderWhilePaused(setup.partition, plain))

  narrator.begin('sessions', CUSTOMERS)
  // Each instance has its own pool, so it knows a customer's writes only from the cookie.
  const databases = [setup.routed(), setup.routed()]
  for (const { db } of databases) cleanup.use(db)
  const routed = databases.map(({ dialect }) =>
    shop(() => ({ writes: dialect, reads: dialect }), sessions(dure)),
  )
  const missed = await missing(routed, 'after')
  const servers = (await Promise.all(databases.map(({ db }) => db.status()))).flat()
  const replicaReads = servers.reduce((sum, { role, reads }) => sum + (role === 'replica' ? reads : 0), 0)
  narrator.sessions({ missing: missed, replicaReads, replicas: replicas.length })

  // The primary is about to stop, and a plain pool would report each broken connection.
  await untilPartition.disposeAsync()
  if (setup.partition === undefined) narrator.skip('partition')
  else await showPartition(setup.partition, { plain, consistent: routed[0]! }, narrator)

  if (setup.replacePrimary === undefined) narrator.skip('failover')
  else await showFailover(setup.replacePrimary, { shops: routed, promoted: replicas[0]! }, narrator)

  // The URLs have a password, which every user of the machine could read in the arguments.
  const variables = Object.fromEntries(setup.servers.urls.map((url, i) => [`SERVER_${i}`, url]))
  const urls = Object.keys(variables).map((name) => `env:${name}`)
  narrator.status(await runDure(['database', 'status', ...urls], variables))
}

/** Whether lag causes a stale read depends on timing. While replication is paused, it is certain. */
async function orderWhilePaused(partition: Partition, shops: readonly Hono[]): Promise<number> {
  async function countOrders(shop: Hono): Promise<number> {
    const response = await shop.request('/orders/ben')
    if (!response.ok) throw new Error(`Ben could not list his orders: ${await response.text()}`)
    return ((await response.json()) as unknown[]).length
  }
  await partition.cutOffReplicas()
  const placed = await shops[0]!.request('/orders/ben/1/rice', { method: 'POST' })
  if (!placed.ok) throw new Error(`Ben's order failed: ${await placed.text()}`)
  const orders = await countOrders(shops[0]!)
  await partition.reconnectReplicas()
  for (const shop of shops)
    await waitUntil("the replicas have Ben's order", async () => (await countOrders(shop)) === 1)
  return orders
}

async function showFailover(
  replacePrimary: () => Promise<void>,
  { shops, promoted }: { readonly shops: readonly Hono[]; readonly promoted: Dialect },
  narrator: Narrator,
): Promise<void> {
  narrator.begin('failover', CUSTOMERS)
  const [visits] = await Promise.all([placeOrders(shops, 'during'), replacePrimary()])
  const { rows } = await sql<{
    customer: string
  }>`select customer from orders where customer like 'during-%'`.execute(new Kysely({ dialect: promoted }))
  const customers = new Set(rows.map(({ customer }) => customer)).size
  narrator.failover({ ...visits, lost: CUSTOMERS - customers, duplicates: rows.length - customers })
}

async function createTables(primary: Dialect, replicas: readonly Dialect[]): Promise<void> {
  for (const text of tables) await sql.raw(text).execute(new Kysely({ dialect: primary }))
  for (const dialect of replicas) {
    const replica = new Kysely({ dialect })
    let lastError: unknown
    await waitUntil('a replica has the products', async () => {
      try {
        return (await sql`select 1 from products`.execute(replica)).rows.length > 0
      } catch (error) {
        // The query fails until the replica has the table.
        lastError = error
        return false
      }
    }).catch((timeout: Error) => {
      throw new Error(timeout.message, { cause: lastError })
    })
  }
}
