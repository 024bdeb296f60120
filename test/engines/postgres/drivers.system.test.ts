import { execFile } from 'node:child_process'
import { createRequire } from 'node:module'
import { promisify } from 'node:util'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { postgres as database } from '../../../src/entries/databases.ts'
import { open } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { createOldSchema } from '../../support/releases/old-schemas.ts'
import { migrateSchema } from '../../support/servers/migrate-schema.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'

const require = createRequire(import.meta.url)

/** Both ends of the peer range. */
const drivers = (): [string, typeof pg][] => [
  ['the oldest pg', require('pg-oldest')],
  ['the newest pg', pg],
]

describe.runIf(requirePostgres())("PostgreSQL with the application's drivers and settings", () => {
  const server = new PostgresServer()
  beforeAll(() => server.start())
  afterAll(() => server[Symbol.asyncDispose]())

  function poolOf(url = server.url, settings: pg.PoolConfig = {}, driver = pg): pg.Pool {
    const pool = new driver.Pool({ connectionString: url, ...settings })
    // It would wait forever for a client that a failed test has not released.
    onTestFinished(() => (pool.totalCount === pool.idleCount ? pool.end() : void pool.end()))
    return pool
  }

  async function createDatabase(name: string, options = ''): Promise<string> {
    await poolOf().query(`create database ${name} ${options}`)
    return server.url.replace(/postgres$/, name)
  }

  test('no timer keeps a script alive after it has committed a job, or after close', async () => {
    const entry = (name: string) =>
      JSON.stringify(new URL(`../../../src/entries/${name}.ts`, import.meta.url))
    const program = `
      import pg from 'pg'
      import { open } from ${entry('index')}
      import { postgres } from ${entry('postgres')}
      const timers = () => process.getActiveResourcesInfo().filter((kind) => kind === 'Timeout').length
      const pool = new pg.Pool({ connectionString: ${JSON.stringify(server.url)} })
      const dure = await open({ engine: postgres({ pool, schema: 'script' }) })
      const tx = await pool.connect()
      await tx.query('begin')
      await dure.queue('mails').add(1, { tx })
      await tx.query('commit')
      tx.release()
      if (process.argv[1] === 'close') await dure.close()
      await pool.end()
      if (process.argv[1] === 'close') console.log(timers())`
    const run = (mode: string) =>
      promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program, mode], {
        timeout: 50_000,
      })
    expect((await run('close')).stdout).toBe('0\n')
    await run('leave-open')
    await using dure = await open({ engine: postgres({ url: server.url, schema: 'script' }) })
    expect(await dure.queue('mails').count()).toMatchObject({ waiting: 2 })
  })

  test("a missing privilege in the application's transaction is invalid, not unavailable", async () => {
    await using dure = await open({ engine: postgres({ url: server.url, schema: 'privileges' }) })
    const tx = await poolOf().connect()
    try {
      await tx.query('begin; create role tenant; set local role tenant')
      await expect(dure.queue('mails').add(1, { tx })).rejects.toMatchObject({
        code: 'invalid',
        cause: { code: '42501' },
      })
    } finally {
      tx.release(true)
    }
  })

  describe.each(drivers())('%s', (name, driver) => {
    const schema = name.replaceAll(' ', '_')

    test('a borrowed pool stays open, and its client keeps no settings, locks or listeners', async () => {
      const pool = poolOf(server.url, { max: 1, idleTimeoutMillis: 0 }, driver)
      const inspect = async () => {
        const client = await pool.connect()
        const { rows } = await client.query(`select pg_backend_pid() as pid,
          array(select name || setting from pg_settings where source = 'session' and name !~ '^transaction_') as settings, array(select pg_listening_channels()) as channels,
          (select count(*) from pg_locks where pid = pg_backend_pid() and locktype = 'advisory') as locks`)
        const listeners = [client, pool].map((each: NodeJS.EventEmitter) =>
          each.eventNames().map((event) => [event, each.listenerCount(event)]),
        )
        client.release()
        return { rows, listeners }
      }
      const before = await inspect()
      let borrowed = 0
      pool.on('acquire', () => borrowed++)
      {
        await using dure = await open({ engine: postgres({ pool, schema }) })
        const jobs = dure.queue<number, number>('double')
        await using _worker = await jobs.work(({ data }) => 2 * data)
        expect(await (await jobs.add(21)).result({ waitMs: 20_000 })).toBe(42)
      }
      pool.removeAllListeners('acquire')
      expect(borrowed).toBeGreaterThan(0)
      expect(await inspect()).toEqual(before)
    })

    test('calls succeed while every client of the pool is in a transaction that calls Dure', async () => {
      const pool = poolOf(server.url, { max: 2 }, driver)
      const clients = [await pool.connect(), await pool.connect()]
      await using dure = await open({ engine: postgres({ pool, schema: `${schema}_full` }) })
      const [keys, jobs] = [dure.keyspace<number>('keys'), dure.queue<number>('jobs')]
      await Promise.all(
        clients.map(async (tx, i) => {
          await tx.query('begin')
          await dure.lock(`lock-${i}`, () => keys.put(`key-${i}`, i))
          await jobs.add(i, { tx })
          await tx.query('commit')
        }),
      )
      await expect.poll(() => jobs.count()).toMatchObject({ waiting: 2 })
      for (const client of clients) client.release()
    })

    test('a client without BEGIN is refused', async () => {
      await using dure = await open({ engine: postgres({ url: server.url, schema }) })
      const keys = dure.keyspace('keys')
      const tx = await poolOf(server.url, {}, driver).connect()
      const put = () => dure.transact((step) => step.put(keys, 'a', 1), { tx })
      await expect(put()).rejects.toMatchObject({ code: 'invalid', message: /no open transaction/ })
      await expect(dure.queue('jobs').add(1, { tx })).rejects.toThrow('no open transaction')
      await tx.query('begin')
      await put()
      await tx.query('rollback')
      tx.release()
      expect((await keys.get('a')).exists).toBe(false)
    })

    test('dure.databases works, and its clients have the helpers of pg', async () => {
      await using dure = await open({ engine: postgres({ url: server.url }) })
      await using db = dure.databases({ primary: server.url, pg: driver })
      const client = (await db.pool.connect()) as pg.PoolClient & { readonly processID: number }
      await client.query('begin')
      expect(client.getTransactionStatus()).toBe('T')
      const text = `select pg_backend_pid() as pid, ${client.escapeLiteral("it's")} as ${client.escapeIdentifier('a"b')}`
      expect((await client.query(text)).rows).toEqual([{ pid: client.processID, 'a"b': "it's" }])
      await client.query('commit')
      client.release()
      expect((await db.pool.query('select $1::int as one', [1])).rows).toEqual([{ one: 1 }])
      expect(() => postgres({ pool: db.pool })).toThrow('pool belongs to dure.databases')
    })
  })

  test('a write does not join a transaction that the application left open in its pool', async () => {
    const pool = poolOf(server.url, { max: 1 })
    await pool.query('begin')
    await using dure = await open({ engine: postgres({ pool }) })
    await dure.keyspace('keys').put('leak', 1)
    await pool.query('rollback')
    expect((await dure.keyspace('keys').get('leak')).value).toBe(1)
  })

  test('global type parsers affect no call, with or without tx', async () => {
    // bool, bytea, int8, int4, json, float8, timestamptz, numeric and jsonb
    for (const oid of [16, 17, 20, 23, 114, 701, 1184, 1700, 3802]) {
      const before = pg.types.getTypeParser(oid)
      pg.types.setTypeParser(oid, (text) => ({ text }))
      onTestFinished(() => pg.types.setTypeParser(oid, before))
    }
    const pool = poolOf()
    for (const options of [{ url: server.url }, { pool }]) {
      await using dure = await open({ engine: postgres({ ...options, schema: 'parsers' }) })
      const [keys, jobs] = [dure.keyspace<number>('keys'), dure.queue<number, number>('jobs')]
      await keys.put('a', 7)
      const tx = await pool.connect()
      await tx.query('begin')
      await jobs.add(1, { tx })
      await dure.transact(
        async (step) => {
          const listed = await step.list(keys, { prefix: 'a' })
          step.put(keys, 'b', (await step.get(keys, 'a')).value! + listed[0]!.value)
        },
        { tx },
      )
      await tx.query('commit')
      tx.release()
      expect((await keys.get('b')).value).toBe(14)
      await using _worker = await jobs.work(({ data }) => data)
      expect(await (await jobs.add(2)).result({ waitMs: 20_000 })).toBe(2)
    }
  })

  test('a transaction of postgres.js is accepted, directly or wrapped, and its pool is refused', async () => {
    const postgresJs = require('postgres').default
    const sql = postgresJs(server.url, { transform: postgresJs.camel })
    onTestFinished(() => sql.end())
    await using dure = await open({ engine: postgres({ url: server.url }) })
    const [keys, jobs] = [dure.keyspace<number>('js'), dure.queue('js')]
    const increment = async (tx: typeof sql) => {
      await jobs.add(1, { tx })
      await dure.transact(
        async (step) => {
          await step.list(keys, { prefix: '' })
          step.put(keys, 'n', ((await step.get(keys, 'n')).value ?? 0) + 1)
        },
        { tx },
      )
    }
    await sql.begin(increment)
    await sql.begin((t: typeof sql) =>
      increment({
        query: async (text: string, values: unknown[]) => ({ rows: await t.unsafe(text, values) }),
      }),
    )
    await expect(increment(sql)).rejects.toThrow('no open transaction')
    expect((await keys.get('n')).value).toBe(2)
    await expect.poll(() => jobs.count()).toMatchObject({ waiting: 2 })
  })

  test('in a LATIN1 database any idempotency key works, and the records of df238f8 still match', async () => {
    const url = await createDatabase('latin', `encoding 'LATIN1' locale 'C' template template0`)
    const [key, value] = [new Uint8Array([1]), new Uint8Array([2])]
    for (const [where, dump, idempotencyKey] of [
      [url, 'df238f8-latin1-key', 'café'],
      [server.url, 'df238f8-utf8-key', '주문'],
    ] as const) {
      await createOldSchema(where, dump, 'keys')
      await poolOf(where).query(`update keys.answer set due = now() + interval '1 hour'`)
      await migrateSchema(where, 'keys')
      await using store = await postgres({ url: where, schema: 'keys' }).open()
      expect(await store.put(key, value, { idempotencyKey })).toEqual({ version: 1 })
      const putAll = () =>
        Promise.all(
          ['one', '결제', '환불'].map((idempotencyKey) => store.put(key, value, { idempotencyKey })),
        )
      const written = await putAll()
      expect(new Set(written.map(({ version }) => version)).size).toBe(3)
      expect(await putAll()).toEqual(written)
    }
  })

  test("a projection keeps the connection's search_path, but never reaches its live version through it", async () => {
    const url = await createDatabase('paths')
    const admin = poolOf(url)
    await admin.query(`create schema app; create schema extensions;
      create function extensions.slug(text) returns text language sql as 'select lower($1)'`)
    const pool = poolOf(url)
    pool.on('connect', (client) => void client.query('set search_path = app, extensions, slugs'))
    await using dure = await open({ engine: postgres({ url }) })
    const orders = dure.topic<string>('orders')
    const { cursor } = await orders.publish('A')
    for (const version of [1, 2]) {
      const slugs = dure.projection('slugs', {
        from: orders,
        into: database(pool),
        version,
        async create(sql) {
          expect((await sql.query(`select to_regclass('t') as t`, [])).rows).toEqual([{ t: null }])
          await sql.query('create table t (id text)', [])
        },
        handle: ({ data }, sql) => sql.query('insert into t values (slug($1) || $2)', [data, version]),
      })
      await using _running = await slugs.run()
      await slugs.upTo(cursor, { waitMs: 20_000 })
      await expect
        .poll(async () => (await admin.query('select id from slugs.t')).rows, { timeout: 20_000 })
        .toEqual([{ id: `a${version}` }])
    }
  })

  test('where the WAL functions are denied, reads go to the primary, with one warning', async () => {
    const owner = await createDatabase('aurora')
    await poolOf(owner).query(`create role limited login; create table t (n int); grant all on t to limited;
      revoke select on pg_stat_wal_receiver from public;
      revoke execute on function pg_current_wal_lsn, pg_current_wal_flush_lsn, pg_current_wal_insert_lsn,
        pg_last_wal_replay_lsn, pg_stat_get_wal_receiver, pg_control_system from public`)
    const primary = owner.replace('app@', 'limited@')
    const logger = recordingLogger()
    await using dure = await open({ engine: postgres({ url: server.url }), logger })
    // A second URL of the same server stands in for a replica: its position is just as unknown.
    await using db = dure.databases({ primary, replicas: [`${primary}?application_name=second`] })
    await db.pool.query('insert into t values (1)')
    const client = await db.pool.connect()
    for (const text of ['begin', 'insert into t values (2)', 'commit']) await client.query(text)
    client.release()
    for (const pool of [db.pool, db.replica])
      expect((await pool.query('select sum(n)::int from t')).rows).toEqual([{ sum: 3 }])
    await expect
      .poll(async () => (await db.status()).filter(({ leftOut }) => leftOut === 'no-position'))
      .toMatchObject([{ reads: 0 }])
    expect(logger.events()).toEqual(['replicas-unused'])
  })
})
