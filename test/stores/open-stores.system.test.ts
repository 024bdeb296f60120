import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { drizzle } from 'drizzle-orm/node-postgres'
import { migrate } from 'drizzle-orm/node-postgres/migrator'
import { integer, pgTable, text } from 'drizzle-orm/pg-core'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { listenerLockSql } from '../../src/engines/postgres/schema/offers.ts'
import { openStores } from '../../src/entries/postgres.ts'
import { ask } from '../support/servers/ask.ts'
import { createServers, homesOf, keyOf, openTestStores, setup } from '../support/servers/open-test-stores.ts'
import { openOn } from '../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres } from '../support/servers/postgres-server.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const SLOW = { timeout: 60_000 }

describe.runIf(requirePostgres())('openStores', SLOW, () => {
  let server: PostgresServer
  beforeAll(() => (server = new PostgresServer('fsync = off\n')).start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  test('processes that start together create the stores once, and agree on the store of each key', async () => {
    const servers = await createServers(server.url, 'a', 'b')
    const [one, two] = await Promise.all([0, 1].map(() => openTestStores(servers, { count: 3 })))
    expect(await homesOf(one!)).toEqual(['a', 'b', 'a'])
    // Stored data depends on these.
    expect(
      ['acme', 'globex', 'initech', 7, '7', 7n].map((key) => one!.storeOf(key).number),
    ).toMatchInlineSnapshot(`
      [
        2,
        0,
        2,
        0,
        0,
        0,
      ]
    `)
    await one!.on('acme').settings.put('plan', 'gold')
    const found = await two!.each(async ({ settings }) => (await settings.get('plan')).value)
    expect(found).toEqual(two!.all.map((store) => (store === two!.storeOf('acme') ? 'gold' : undefined)))
    for (const key of [undefined, '', Number.NaN, {}])
      expect(() => one!.on(key as never)).toThrow('the key is')
  })

  test('the listening stores of a process hold one lock, which shows that each is alive', async () => {
    const servers = await createServers(server.url, 'a')
    const stores = await openTestStores(servers, { count: 3 })
    await stores.each(({ mails }) => mails.work(() => {}))
    const query = async (sql: string) => (await stores.all[0]!.transaction((tx) => tx.query(sql))).rows
    const watchers = await query(
      `select oid::regclass::text as name from pg_class where relname = 'watcher' and relkind = 'r'`,
    )
    expect(watchers).toHaveLength(3)
    for (const { name } of watchers) {
      const sql = `select bool_or(pg_try_advisory_xact_lock(${listenerLockSql('channel')})) as is_dead from ${name}`
      await vi.waitFor(async () => expect(await query(sql)).toEqual([{ is_dead: false }]), 10_000)
    }
    const held = `select count(*)::int from pg_locks join pg_stat_activity using (pid)
      where locktype = 'advisory' and datname = current_database() and state = 'idle'`
    await vi.waitFor(async () => expect(await query(held)).toEqual([{ count: 1 }]))
  })

  test('a process whose options contradict the stores is refused', async () => {
    const servers = await createServers(server.url, 'a', 'b')
    await openTestStores(servers)
    const others = await createServers(server.url, 'b')
    await openTestStores(others, { count: 2 })
    await expect(openTestStores(servers, { count: 4 })).rejects.toThrow(
      'count is 4, but the stores were created with 2',
    )
    await expect(openTestStores({ a: servers.b, b: servers.a })).rejects.toThrow('the database of the server')
    await expect(openTestStores({ ...servers, c: servers.a })).rejects.toThrow('the server c is known as a')
    await expect(openTestStores({ ...servers, ...others })).rejects.toThrow('created separately')
    await expect(openTestStores({ a: `${servers.a}_typo` })).rejects.toThrow('no server accepts this process')
    await expect(openStores({ servers: { a: undefined! }, count: 2, setup })).rejects.toThrow(
      'servers.a is undefined',
    )

    // Neither a process that lacks a server, nor a single client on the wrong one, creates a second store 1.
    const partial = await openTestStores({ a: servers.a })
    await expect(partial.on(keyOf(partial, 1)).mails.add('x', { timeoutMs: 1_000 })).rejects.toMatchObject({
      outcome: 'failed',
    })
    expect((await partial.status()).stores[1]!.problem).toContain('add its server to the servers')
    const single = await openOn(servers.a, { schema: 'dure_1' })
    await expect(single.queue('mails').add('x')).rejects.toThrow(
      'store 1 of openStores, which is not on this server',
    )
  })

  test('a transaction commits its rows and jobs together, and a handler confirms in one', async () => {
    const stores = await openTestStores(await createServers(server.url, 'a', 'b'))
    await stores.migrate((client) => client.query('create table jobs (step text)'))
    const place = (tenant: string, step: string, end = () => {}) =>
      stores.transaction(tenant, async (tx, { mails }) => {
        await tx.query('insert into jobs values ($1)', [step])
        await mails.add(step, { tx })
        end()
      })
    await expect(place(keyOf(stores, 0), 'rolled back', () => JSON.parse('{'))).rejects.toThrow(SyntaxError)
    await place(keyOf(stores, 1), 'placed')
    await stores.each(({ mails }, store) =>
      mails.work((job) =>
        store.transaction(async (tx) => {
          await tx.query('insert into jobs values ($1)', [`sent ${job.data}`])
          await store.dure.transact((t) => t.confirm(job), { tx })
        }),
      ),
    )
    const steps = () =>
      stores.each((_, store) =>
        store.transaction(async (tx) =>
          (await tx.query('select step from jobs')).rows.map(({ step }) => step),
        ),
      )
    await expect.poll(steps, SLOW).toEqual([[], ['placed', 'sent placed']])
    expect(await stores.metrics({ timeoutMs: 30_000 })).toContain('dure_store_server{store="1",server="b"} 1')
  })

  test('a transaction throws if it was rolled back, or ended by its own statement', async () => {
    const stores = await openTestStores(await createServers(server.url, 'a'), { count: 1, poolSize: 1 })
    const run = (work: Parameters<typeof stores.transaction>[1], timeoutMs?: number) =>
      stores.transaction('acme', work, { timeoutMs })
    await expect(run((tx) => tx.query('select 1 / 0').catch(() => 'ignored'))).rejects.toThrow(
      'was rolled back',
    )
    await expect(run((tx) => tx.query('commit'))).rejects.toThrow('has ended the transaction')
    await expect(run(() => run(() => {}, 500))).rejects.toThrow('raise poolSize')
    // A restart does this to every session. Without an error listener, it would end the process.
    const terminated = run(async (tx) => {
      const ended = new Promise((resolve) => tx.once('end', resolve))
      await ask(
        server.url,
        `select pg_terminate_backend(${(await tx.query('select pg_backend_pid() as pid')).rows[0].pid})`,
      )
      await ended
    })
    await expect(terminated).rejects.toMatchObject({ code: 'unavailable' })
    const level = stores.transaction('acme', (tx) => tx.query('show transaction_isolation'), {
      isolation: 'serializable',
    })
    expect((await level).rows).toEqual([{ transaction_isolation: 'serializable' }])
  })

  test('stores on one server stay apart from each other, and from the tables in public', async () => {
    const servers = await createServers(server.url, 'a')
    await ask(
      servers.a,
      `create table carts (id int); create function answer() returns int language sql as 'select 42'`,
    )
    const stores = await openTestStores(servers, { poolSize: 1 })
    const other = await openTestStores(servers, { searchPath: ['public'] })
    await stores.migrate((client) =>
      client.query(
        `drop table if exists carts; create type status as enum ('new'); create table orders (status status)`,
      ),
    )
    expect(await ask(servers.a, 'select from carts')).toEqual([])
    await expect(
      stores.transaction('acme', (tx) => tx.query('insert into carts values (1)')),
    ).rejects.toThrow('does not exist')
    expect((await other.transaction('acme', (tx) => tx.query('select answer()'))).rows).toEqual([
      { answer: 42 },
    ])

    const insert = {
      name: 'insert',
      text: 'insert into orders values ($1) returning status',
      values: ['new'],
    }
    await stores.each((_, store) => store.transaction((tx) => tx.query(insert)))
    const { mails } = stores.on(keyOf(stores, 1))
    await expect(stores.all[0]!.transaction((tx) => mails.add('x', { tx }))).rejects.toThrow(
      'no transaction spans stores',
    )

    // A process that waits for its turn must not deadlock with the other's index.
    const index = 'create unique index concurrently if not exists by_status on orders (status)'
    await Promise.all(
      [stores, other].map((each) =>
        each.migrate((client) => client.query('select pg_sleep(0.2)').then(() => client.query(index))),
      ),
    )
  })

  test("Drizzle's migrator and queries work in every store, also after a move", async () => {
    const migrationsFolder = temporaryDirectory('drizzle')
    mkdirSync(join(migrationsFolder, 'meta'))
    writeFileSync(
      join(migrationsFolder, 'meta/_journal.json'),
      JSON.stringify({ entries: [{ when: 1, tag: 'orders', breakpoints: true }] }),
    )
    writeFileSync(
      join(migrationsFolder, 'orders.sql'),
      'create table "orders" ("id" integer primary key generated always as identity, "item" text)',
    )
    const orders = pgTable('orders', { id: integer().primaryKey().generatedAlwaysAsIdentity(), item: text() })
    const stores = await openTestStores(await createServers(server.url, 'a', 'b'))
    const migrateAll = () =>
      stores.migrate((client, store) =>
        migrate(drizzle(client), { migrationsFolder, migrationsSchema: store.schema }),
      )
    const order = (item: string) =>
      stores.transaction(keyOf(stores, 0), async (tx, { mails }) => {
        const [row] = await drizzle(tx).insert(orders).values({ item }).returning()
        await mails.add(item, { tx })
        return row
      })
    await Promise.all([migrateAll(), migrateAll()])
    await order('tea')
    await stores.move(0, 'b')
    await migrateAll()
    expect(await order('cup')).toEqual({ id: 2, item: 'cup' })
    expect(await stores.each(async ({ mails }) => (await mails.count()).waiting)).toEqual([2, 0])
  })

  test('close waits for a job and a lock, which can still use every store', async () => {
    const stores = await openTestStores(await createServers(server.url, 'a'))
    const [first, second] = stores.all.map(({ dure }) => dure)
    let started = 0
    const written: string[] = []
    const work = async (name: string, delayMs: number): Promise<void> => {
      started++
      await sleep(delayMs)
      await second!.keyspace('settings').put(name, 'done')
      written.push(name)
    }
    await first!.queue('slow').work(() => work('job', 3_000))
    await first!.queue('slow').add(1)
    const locked = first!.lock('slow', () => work('lock', 5_000))
    await expect.poll(() => started, SLOW).toBe(2)
    await Promise.all([stores.close(), locked])
    expect(written.toSorted()).toEqual(['job', 'lock'])
  })

  test('a server that is down affects only its stores, also in a process that starts meanwhile', async () => {
    await using other = new PostgresServer('fsync = off\n')
    await other.start()
    const servers = { ...(await createServers(server.url, 'a')), b: other.url }
    const first = await openTestStores(servers)
    await first.on(keyOf(first, 1)).mails.add('before')
    await first.close()
    await other.kill()

    const warn = vi.fn()
    const stores = await openTestStores(servers, { logger: { warn, error() {} } })
    expect(warn.mock.calls[0]![1]).toContain('the server b does not respond')
    const sent: string[] = []
    await stores.each((_, { dure }) => dure.queue<string>('mails').work(({ data }) => void sent.push(data)))
    await stores.transaction(keyOf(stores, 0), (tx, { mails }) => mails.add('during', { tx }))
    await expect.poll(() => sent, SLOW).toEqual(['during'])
    await expect(stores.transaction(keyOf(stores, 1), () => {}, { timeoutMs: 1_000 })).rejects.toThrow(
      'the server b does not respond',
    )
    expect((await stores.health()).stores[1]).toMatchObject({
      isHealthy: false,
      connection: { state: 'down' },
    })
    expect(await homesOf(stores)).toEqual(['a', 'unavailable'])
    await expect(stores.rebalance({ without: ['b'] })).rejects.toThrow('the server b does not respond')

    await other.start()
    await expect.poll(() => sent, SLOW).toEqual(['during', 'before'])
  })

  test('the stores of a server share one listening connection, and each gets its notifications', async () => {
    const servers = await createServers(server.url, 'a')
    const stores = await openTestStores(servers, { count: 3 })
    await stores.each(({ mails }) => mails.work(() => {}))
    const listening = `select count(distinct pid)::int as sessions, count(*)::int as locks from pg_locks join pg_stat_activity using (pid)
      where locktype = 'advisory' and datname = current_database() and query like 'listen %'`
    await expect.poll(() => ask(servers.a, listening), SLOW).toEqual([{ sessions: 1, locks: 1 }])
    await stores.each(async ({ mails }) => (await mails.add('hello')).result({ waitMs: 30_000 }))
  })
})
