import type { Dure } from 'dure'
import { sessions } from 'dure/hono'
import { Kysely, sql } from 'kysely'
import { CUSTOMERS, missing } from './customer.ts'
import type { Customers, Sales } from './measurements.ts'
import { Narrator } from './narrator.ts'
import type { Shards } from './servers.ts'
import { shop, tables } from './shop.ts'

/** The shop on two shards, then three. Here they share a server; each could have its own, with replicas. */
export async function showShards(
  dure: Dure,
  shards: Shards,
  narrator: Narrator = new Narrator(),
): Promise<void> {
  narrator.begin('shards', CUSTOMERS)
  await shards.each(async (dialect) => {
    for (const text of tables) await sql.raw(text).execute(new Kysely({ dialect }))
  })
  const shardKeys = { products: null, users: 'name', orders: 'customer' }
  await shards.rebalance(shardKeys, { without: ['c'] })
  const app = shop((user) => {
    const dialect = shards.on(user)
    return { writes: dialect, reads: dialect }
  }, sessions(dure))
  const missedBefore = await missing([app], 'customer')
  const before = await readCustomers(shards)
  const newest = await shards.search<{ customer: string }>(
    `select customer, ${shards.createdAt} as created from orders order by created desc limit 3`,
    { orderBy: 'created desc', limit: 3 },
  )
  narrator.shards({ missing: missedBefore, before, newest: newest.map(({ customer }) => customer) })

  narrator.begin('rebalance', CUSTOMERS)
  const [missedDuring] = await Promise.all([missing([app], 'newcomer'), shards.rebalance(shardKeys)])
  const sales = await shards.search<Sales>(
    `select product ${shards.exactly} as product, count(*) as count, sum(price) as sum from orders join products on name = product group by 1`,
    { combine: { count: 'sum', sum: 'sum' }, orderBy: 'sum desc' },
  )
  narrator.rebalance({ missing: missedDuring, before, after: await readCustomers(shards), sales })
}

/** Reads each database directly, without the router. */
async function readCustomers(shards: Shards): Promise<Customers> {
  const customers = new Map<string, string[]>()
  await shards.each(async (dialect, shard) => {
    const { rows } = await sql<{ name: string }>`select name from users`.execute(new Kysely({ dialect }))
    const names = rows.map(({ name }) => name)
    customers.set(shard, names)
  })
  return customers
}
