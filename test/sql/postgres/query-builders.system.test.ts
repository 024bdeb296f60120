import { desc } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/node-postgres'
import { integer, pgTable, timestamp } from 'drizzle-orm/pg-core'
import { CamelCasePlugin, CompiledQuery, Kysely, PostgresDialect, sql } from 'kysely'
import type { Pool } from 'pg'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { type TestPostgres, testPostgres } from '../../../src/proof/clusters/postgres/test-postgres.ts'
import type { ShardedDatabase } from '../../../src/sql/dialects/postgres/shards/sharded-database.ts'
import { createDatabase } from '../../support/servers/postgres-databases.ts'
import { requirePostgres } from '../../support/servers/postgres-server.ts'
import { newDure } from '../shard-servers.ts'

describe.runIf(requirePostgres())('query builders on routed PostgreSQL pools', { timeout: 60_000 }, () => {
  const cleanup = new AsyncDisposableStack()
  let servers: TestPostgres
  let shop: ShardedDatabase
  beforeAll(async () => {
    servers = cleanup.use(await testPostgres({ replicas: 1 }))
    const shards = { a: await createDatabase(servers.urls[0]!), b: await createDatabase(servers.urls[0]!) }
    shop = cleanup.use(newDure().databases({ shards }))
    await shop.each(({ pool }) => pool.query('create table orders (customer int, created_at timestamp)'))
    await shop.rebalance({ orders: 'customer' })
    for (let id = 1; id <= 8; id++)
      await shop.on(id).pool.query('insert into orders values ($1, $2)', [id, `2025-01-0${id}`])
  }, 120_000)
  afterAll(() => cleanup.disposeAsync())

  test.for(['createdAt desc', 'created_at desc'])("search merges Drizzle's rows by %s", async (orderBy) => {
    const orders = pgTable('orders', { customer: integer(), createdAt: timestamp('created_at') })
    const newest = (client: Pool) =>
      drizzle({ client }).select().from(orders).orderBy(desc(orders.createdAt)).limit(2)
    expect(await shop.search(newest, { orderBy, limit: 2 })).toEqual([
      { customer: 8, createdAt: new Date('2025-01-08Z') },
      { customer: 7, createdAt: new Date('2025-01-07Z') },
    ])
  })

  test("search combines the columns that Kysely's CamelCasePlugin has renamed", async () => {
    const count = (pool: Pool) =>
      sql`select count(*)::int as order_count from orders`.execute(
        new Kysely({ dialect: new PostgresDialect({ pool }), plugins: [new CamelCasePlugin()] }),
      ) as Promise<{ rows: object[] }>
    expect(await shop.search(count, { combine: { orderCount: 'sum' } })).toEqual([{ orderCount: 8 }])
  })

  test('search refuses a property that has the name of another column', async () => {
    const orders = pgTable('orders', { createdAt: integer('customer'), at: timestamp('created_at') })
    const newest = (client: Pool) => drizzle({ client }).select().from(orders).orderBy(desc(orders.at))
    await expect(shop.search(newest, { orderBy: 'created_at desc' })).rejects.toThrow('have no column')
  })

  test("Kysely's connection hook is reported, and a setting in a transaction is not", async () => {
    const logger = recordingLogger()
    await using dure = newDure({ logger })
    await using db = dure.databases({ primary: servers.urls[0]!, replicas: [servers.urls[1]!] })
    const setting = "set time zone 'UTC'"
    const client = await db.pool.connect()
    for (const text of ['begin', setting, 'select 1', 'rollback']) await client.query(text)
    client.release()
    expect(logger.events()).not.toContain('reads-pinned-to-primary')
    const dialect = new PostgresDialect({
      pool: db.pool,
      onCreateConnection: async (connection) =>
        void (await connection.executeQuery(CompiledQuery.raw(setting))),
    })
    await sql`select 1`.execute(new Kysely({ dialect }))
    expect(logger.events()).toContain('reads-pinned-to-primary')
  })
})
