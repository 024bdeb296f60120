import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { PrismaPg } from '@prisma/adapter-pg'
import { eq } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/node-postgres'
import { integer, pgTable } from 'drizzle-orm/pg-core'
import express from 'express'
import { fastify } from 'fastify'
import { Hono } from 'hono'
import { Kysely, PostgresDialect } from 'kysely'
import type { Pool } from 'pg'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { Dure } from '../../../src/app/dure.ts'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { sessions as forExpress } from '../../../src/integrations/express.ts'
import { sessions as forFastify } from '../../../src/integrations/fastify.ts'
import { sessions as forHono } from '../../../src/integrations/hono.ts'
import { ReferenceModel } from '../../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../src/ports/key-value/reference/reference-store.ts'
import { type TestPostgres, testPostgres } from '../../../src/proof/clusters/postgres/test-postgres.ts'
import { nodeTime } from '../../../src/runtime/node/node-time.ts'
import { waitForPositionStatement } from '../../../src/sql/dialects/postgres/replicas/probe-queries.ts'
import type { ReplicatedDatabase } from '../../../src/sql/dialects/postgres/replicas/replicated-database.ts'
import { ask } from '../../support/servers/ask.ts'
import { requirePostgres } from '../../support/servers/postgres-server.ts'
import { TcpDoor } from '../../support/servers/tcp-door.ts'
import { onPostgres } from '../statements.ts'

const { clock, timer } = nodeTime
const model = new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })
const dure = new Dure(new ReferenceStore(model))
const noted = pgTable('noted', { id: integer().primaryKey(), value: integer().notNull() })

type Writes = (id: number) => Promise<unknown>
type Reads = (id: number) => Promise<number | undefined>

/** How each library writes a row and reads it, with nothing but the pool. */
const libraries: Readonly<Record<string, (pool: Pool) => readonly [Writes, Reads]>> = {
  pg: (pool) => [
    (id) => pool.query('insert into noted values ($1, $1)', [id]),
    async (id) => (await pool.query('select value from noted where id = $1', [id])).rows[0]?.value,
  ],
  kysely: (pool) => {
    const db = new Kysely<{ noted: { id: number; value: number } }>({
      dialect: new PostgresDialect({ pool }),
    })
    return [
      (id) => db.transaction().execute((tx) => tx.insertInto('noted').values({ id, value: id }).execute()),
      async (id) =>
        (await db.selectFrom('noted').select('value').where('id', '=', id).executeTakeFirst())?.value,
    ]
  },
  drizzle: (pool) => {
    const db = drizzle({ client: pool })
    return [
      (id) => db.insert(noted).values({ id, value: id }),
      async (id) => (await db.select().from(noted).where(eq(noted.id, id)))[0]?.value,
    ]
  },
  prisma: (pool) => {
    const connecting = new PrismaPg(pool).connect()
    const [args, argTypes] = [(id: number) => [id], [{ scalarType: 'int', arity: 'scalar' } as const]]
    return [
      async (id) =>
        (await connecting).executeRaw({ sql: 'INSERT INTO noted VALUES ($1, $1)', args: args(id), argTypes }),
      async (id) => {
        const sql = 'SELECT "public"."noted"."value" FROM "public"."noted" WHERE "public"."noted"."id" = $1'
        return (await (await connecting).queryRaw({ sql, args: args(id), argTypes })).rows[0]?.[0] as number
      },
    ]
  },
}

interface Application extends AsyncDisposable {
  get(path: string, headers?: Record<string, string>): Promise<Response>
}

type Opens = (dure: Dure) => ReplicatedDatabase

/** Each inserts a row on `/write`, and responds to any other path with the number of rows. */
const answer = async ({ pool }: ReplicatedDatabase, path: string): Promise<string> => {
  if (path === '/write') await pool.query('insert into noted select count(*), 0 from noted')
  return String((await pool.query('select count(*) from noted')).rows[0].count)
}

const frameworks: Readonly<Record<string, (dure: Dure, open: Opens) => Promise<Application>>> = {
  async hono(dure, open) {
    const db = open(dure)
    const app = new Hono().use(forHono(dure)).get('/*', async (c) => c.text(await answer(db, c.req.path)))
    return {
      get: async (path, headers) => app.request(path, { headers }),
      [Symbol.asyncDispose]: () => db.close(),
    }
  },
  async express(dure, open) {
    const db = open(dure)
    const app = express().use(forExpress(dure))
    app.get('/*path', async (request, response) => void response.send(await answer(db, request.path)))
    app.get('/', async (request, response) => void response.send(await answer(db, request.path)))
    const server = app.listen(0, '127.0.0.1')
    await once(server, 'listening')
    const { port } = server.address() as AddressInfo
    return {
      get: (path, headers) => fetch(`http://127.0.0.1:${port}${path}`, { headers }),
      async [Symbol.asyncDispose]() {
        server.closeAllConnections()
        server.close()
        await db.close()
      },
    }
  },
  async fastify(dure, open) {
    const db = open(dure)
    const app = fastify()
    await app.register(forFastify(dure))
    app.get('/*', (request) => answer(db, request.url))
    return {
      get: async (path, headers = {}) => {
        const { body, headers: answered } = await app.inject({ url: path, headers })
        const all = Object.entries(answered).flatMap(([name, value]) =>
          [value ?? []].flat().map((each): [string, string] => [name, String(each)]),
        )
        return new Response(body, { headers: all })
      },
      async [Symbol.asyncDispose]() {
        await app.close()
        await db.close()
      },
    }
  },
}

describe.runIf(requirePostgres())('databases with replicas', { timeout: 60_000 }, () => {
  let servers: TestPostgres
  beforeAll(async () => {
    servers = await testPostgres({ replicas: 2, lagMs: 3 })
    await ask(servers.urls[0]!, 'create table noted (id int primary key, value int not null)')
  }, 60_000)
  afterAll(() => servers.close())

  const open = (of = dure, waitMs = 50) => {
    const [primary, ...replicas] = servers.urls as [string, ...string[]]
    // Long enough for a healthy replica to respond even on a busy machine.
    return of.databases({ primary, replicas, waitMs })
  }

  test.for(Object.entries(libraries))(
    '500 of 500 reads after a write are fresh through %s, and replicas serve them',
    async ([, library]) => {
      await ask(servers.urls[0]!, 'truncate noted')
      await using db = open(dure, 10_000)
      const [write, read] = library(db.pool)
      const lanes = Array.from({ length: 10 }, async (_, lane) => {
        let fresh = 0
        for (let id = lane; id < 500; id += 10) {
          await write(id)
          if ((await read(id)) === id) fresh++
        }
        return fresh
      })
      expect((await Promise.all(lanes)).reduce((sum, fresh) => sum + fresh)).toBe(500)
      const reads = (await db.status()).map((server) => server.reads)
      expect(reads.reduce((sum, each) => sum + each)).toBe(500)
      expect(reads[0]).toBeLessThan(50)
    },
  )

  test('of ten reads after a write, only the first asks for a position', async () => {
    await using db = open(dure, 10_000)
    const count = async (what: 'reads' | 'waited') =>
      (await db.status()).slice(1).map((server) => server[what]!)
    // A named statement is never combined with the position query, so `waited` counts every position query.
    const read = () => db.pool.query({ name: 'any', text: 'select from noted limit 1' })
    // A new connection makes a replica's position unknown again.
    await expect.poll(() => read().then(() => count('reads'))).not.toContain(0)
    for (let id = -120; id < -100; id++) {
      await db.pool.query('insert into noted values ($1, $1)', [id])
      for (let i = 0; i < 10; i++) await read()
    }
    const [one, other] = await count('waited')
    expect(one! + other!).toBeGreaterThan(0)
    expect(one! + other!).toBeLessThanOrEqual(20)
  })

  /** Holds back replication, so that a stale read cannot go unnoticed by chance. */
  const whileReplicasStand = async (run: () => Promise<void>) => {
    // The replicas must first have the test's setup, such as a truncate.
    const [primary] = await ask(servers.urls[0]!, 'select pg_current_wal_flush_lsn()::text as position')
    for (const url of servers.urls.slice(1)) {
      await expect
        .poll(() => ask(url, `select where pg_last_wal_replay_lsn() >= '${primary!.position}'`))
        .toHaveLength(1)
      await ask(url, 'select pg_wal_replay_pause()')
    }
    try {
      await run()
    } finally {
      await Promise.all([1, 2].map((index) => ask(servers.urls[index]!, 'select pg_wal_replay_resume()')))
    }
  }

  test('a read sees the write before it when every connection is reset before use', async () => {
    await ask(servers.urls[0]!, 'truncate noted')
    await using db = open()
    db.pool.on('acquire', (client) => void client.query('discard all'))
    const writeAndRead = async (id: number) => {
      await db.pool.query('insert into noted values ($1, $1)', [id])
      expect((await db.pool.query('select id from noted where id = $1', [id])).rows).toEqual([{ id }])
    }
    for (let id = 0; id < 20; id++) await writeAndRead(id)
    await whileReplicasStand(() => writeAndRead(20))
  })

  test.for(Object.entries(frameworks))(
    'with %s, a session reads on one process what it wrote on another',
    async ([, listen]) => {
      await ask(servers.urls[0]!, 'truncate noted')
      await using writing = await listen(new Dure(dure.store), open)
      await using reading = await listen(new Dure(dure.store), open)
      await reading.get('/')
      await whileReplicasStand(async () => {
        const written = await writing.get('/write')
        const [cookie] = written.headers.getSetCookie()
        expect(cookie).toMatch(/^dure-session=[^;]+; Max-Age=60; Path=\/; HttpOnly; SameSite=Lax$/)
        const text = async (headers: Record<string, string>) => (await reading.get('/', headers)).text()
        expect(await text({})).toBe('0')
        expect(await text({ cookie: `theme=dark; ${cookie!.split(';')[0]}` })).toBe('1')
        expect(await text({ 'dure-session': written.headers.get('dure-session')! })).toBe('1')
        expect(await text({ cookie: 'dure-session=~a.b.c~<script>' })).toBe('0')
      })
      // A session that has only read needs no cookie.
      expect((await reading.get('/')).headers.get('set-cookie')).toBe(null)
    },
  )

  test('a read that is pipelined with its position check is fresh, even under repeatable read', async () => {
    await using prompt = await testPostgres({ replicas: 1 })
    const [primary, ...replicas] = prompt.urls as [string, string]
    const options = '-c default_transaction_isolation=repeatable\\ read'
    await using db = dure.databases({ primary, replicas, waitMs: 10_000, pool: { options } })
    await db.pool.query('create table counted as select 0 as n')
    for (let n = 1, early = 0; early < 100; n++) {
      await db.pool.query('update counted set n = $1', [n])
      expect((await db.pool.query('select n from counted')).rows).toEqual([{ n }])
      if (n % 50 !== 0) continue
      const { reads, waited } = (await db.status())[1]!
      early = reads - waited!
    }
    // A server that takes writes must not run a read whose result may be dropped.
    const { text, values } = waitForPositionStatement(0n)
    await expect(db.primary.query(text, values)).rejects.toThrow('recovery is not in progress')
  })

  test('after a write whose response was lost, the next read shows whether it committed', async () => {
    await ask(servers.urls[0]!, 'truncate noted')
    await using door = await TcpDoor.before(new URL(servers.urls[0]!).host)
    const primary = servers.urls[0]!.replace(/(?<=@)[^/]+/, door.endpoint)
    await using db = dure.databases({ primary, replicas: servers.urls.slice(1) })
    await db.pool.query('insert into noted values (1, 1)')
    await whileReplicasStand(async () => {
      door.swallowAnswers()
      const writing = db.pool.query('insert into noted values (2, 2)').catch((error: Error) => error)
      await expect.poll(() => ask(servers.urls[0]!, 'select id from noted')).toHaveLength(2)
      door.answerAgain()
      expect(await writing).toBeInstanceOf(Error)
      expect((await db.pool.query('select id from noted')).rows).toHaveLength(2)
    })
  })

  test('of 40 statements, replicas serve those that only read, and the next read sees each write', async () => {
    await ask(
      servers.urls[0]!,
      `create function note(int) returns int language sql as 'insert into noted values ($1, $1) returning id'`,
    )
    await using patient = open(dure, 10_000)
    const replicaReads = async () =>
      (await patient.status()).slice(1).reduce((sum, { reads }) => sum + reads, 0)
    await expect.poll(async () => (await patient.status()).filter(({ leftOut }) => leftOut)).toEqual([])
    const run = async (pool: Pool, text: string) => (await pool.query(text)).rows
    await run(patient.pool, 'truncate noted')
    for (const text of [...onPostgres.reads, ...onPostgres.others]) {
      const before = await replicaReads()
      await run(patient.pool, text)
      expect((await replicaReads()) - before, text).toBe(Number(onPostgres.reads.includes(text)))
    }
    for (const [i, text] of onPostgres.writes.entries()) {
      // A new session has no earlier writes, so it may read from the replicas.
      await using db = open(dure, 1)
      await expect.poll(async () => (await db.status()).filter(({ leftOut }) => leftOut)).toEqual([])
      await whileReplicasStand(async () => {
        await run(db.pool, text)
        expect(await run(db.pool, 'select id from noted'), text).toHaveLength(i + 1)
      })
    }
  })

  test('a read in a transaction of kysely, drizzle or Prisma sees the writes of that transaction', async () => {
    await using db = open()
    await db.pool.query('truncate noted')
    const kysely = new Kysely<{ noted: { id: number; value: number } }>({
      dialect: new PostgresDialect({ pool: db.pool }),
    })
    await kysely
      .transaction()
      .setIsolationLevel('serializable')
      .execute(async (tx) => {
        await tx.insertInto('noted').values({ id: 1, value: 1 }).execute()
        expect(await tx.selectFrom('noted').selectAll().execute()).toHaveLength(1)
      })
    await drizzle({ client: db.pool }).transaction(async (tx) => {
      await tx.insert(noted).values({ id: 2, value: 2 })
      expect(await tx.select().from(noted)).toHaveLength(2)
    })
    const tx = await (await new PrismaPg(db.pool).connect()).startTransaction('SERIALIZABLE')
    const run = (sql: string) => tx.queryRaw({ sql, args: [], argTypes: [] })
    await run('INSERT INTO noted VALUES (3, 3)')
    expect((await run('SELECT id FROM noted')).rows).toHaveLength(3)
    await run('COMMIT')
    await tx.commit()
  })

  test('a process that finds no primary returns no stale rows to a session that has written', async () => {
    await ask(servers.urls[0]!, 'truncate noted')
    const [, primary, ...replicas] = servers.urls as [string, string, string]
    await using writing = await frameworks.hono!(dure, open)
    await using reading = await frameworks.fastify!(dure, (of) =>
      of.databases({ primary, replicas, pool: { connectionTimeoutMillis: 1_000 } }),
    )
    await reading.get('/')
    await whileReplicasStand(async () => {
      const session = (await writing.get('/write')).headers.get('dure-session')!
      expect(await (await reading.get('/', { 'dure-session': session })).text()).toContain('no primary')
    })
  })

  test('the superuser, which can run local programs, needs the password in the URL of each server', async () => {
    for (const url of servers.urls)
      await expect(ask(url.replace(/:\w+@/, ':wrong@'), 'select 1')).rejects.toMatchObject({ code: '28P01' })
  })

  test("an unknown user gets the server's own error", async () => {
    await using db = dure.databases({ primary: servers.urls[0]!.replace('//app', '//stranger') })
    await expect(db.pool.query('select 1')).rejects.toMatchObject({ code: '28000' })
  })

  test('a client keeps its statements in order, and a transaction sees what it wrote', async () => {
    await using db = open()
    await db.pool.query('truncate noted')
    const client = await db.pool.connect()
    await client.query('begin')
    const all = [
      client.query('insert into noted values (1, 1)'),
      client.query('select count(*)::int as count, pg_is_in_recovery() as replica from noted'),
    ]
    expect((await Promise.all(all))[1]!.rows).toEqual([{ count: 1, replica: false }])
    expect((await db.pool.query('select count(*)::int as count from noted')).rows).toEqual([{ count: 0 }])
    // The transaction was never committed, so the connection's next user must not end up inside it.
    client.release()
    expect(() => client.release()).toThrow('already been released')
    await db.pool.query('insert into noted values (2, 2)')
    expect((await db.pool.query('select id from noted')).rows).toEqual([{ id: 2 }])
  })

  test.for([
    'insert into once default values; commit; begin read only; delete from once; commit',
    'do $$ begin insert into once default values; commit; set transaction read only; delete from once; end $$',
    '/* job */ CALL half()',
  ])('a read-only error does not repeat what has committed: %s', async (text) => {
    await using db = open()
    await db.pool.query(`drop table if exists once; create table once ();
      create or replace procedure half() language plpgsql as $$
      begin insert into once default values; commit; set transaction read only; delete from once; end $$`)
    await expect(db.pool.query(text)).rejects.toMatchObject({ code: '25006' })
    expect((await db.pool.query('select from once')).rowCount).toBe(1)
  })

  test('a setting on a pool of one connection applies to later reads', async () => {
    await using db = dure.databases({
      primary: servers.urls[0]!,
      replicas: servers.urls.slice(1),
      pool: { max: 1 },
    })
    const read = async () =>
      (await db.pool.query("select pg_is_in_recovery() as replica, current_setting('search_path') as path"))
        .rows[0]
    await expect.poll(read, { timeout: 30_000 }).toMatchObject({ replica: true })
    await db.pool.query('set search_path to elsewhere')
    expect(await read()).toEqual({ replica: false, path: 'elsewhere' })
  })

  test('callbacks and errors behave as in pg, and `primary` and `replica` select the server', async () => {
    await using db = open()
    const rows = await new Promise((resolve, reject) => {
      db.pool.query('select 7 as seven', (error, result) => (error ? reject(error) : resolve(result.rows)))
    })
    expect(rows).toEqual([{ seven: 7 }])
    await expect(db.pool.query('select * from missing')).rejects.toMatchObject({ code: '42P01' })
    await expect(db.replica.query('truncate noted')).rejects.toMatchObject({ code: '25006' })
    expect((await db.replica.query('select pg_is_in_recovery() as replica')).rows).toEqual([
      { replica: true },
    ])
    expect((await db.primary.query('select pg_is_in_recovery() as replica')).rows).toEqual([
      { replica: false },
    ])
  })

  test('a read also sees a commit that was made with synchronous_commit off', async () => {
    await using db = open()
    await db.pool.query('truncate noted')
    let fresh = 0
    for (let id = 0; id < 20; id++) {
      const client = await db.pool.connect()
      await client.query('begin')
      await client.query('set local synchronous_commit = off')
      await client.query('insert into noted values ($1, $1)', [id])
      await client.query('commit')
      client.release()
      fresh += (await db.pool.query('select from noted where id = $1', [id])).rowCount!
    }
    expect(fresh).toBe(20)
  })

  test('dure database status shows the state of the servers, even to an unprivileged role', async () => {
    await ask(servers.urls[0]!, 'create role web login')
    const { stdout, code } = await runInProcess([
      'database',
      'status',
      ...[2, 0, 1].map((i) => servers.urls[i]!.replace('//app', '//web')),
    ])
    expect(code).toBe(0)
    const place = '[0-9A-F]+/[0-9A-F]+ on 1'
    expect(stdout).toMatch(new RegExp(`primary +${place} +0\n`))
    expect(stdout.match(new RegExp(`replica +${place} +\\d+ ms +0\n`, 'g'))).toHaveLength(2)
  })

  test('dure database status shows what all processes report, without user names', async () => {
    const processes = [1, 2].map(() => new Dure(new ReferenceStore(model)))
    const databases = processes.map((each) => open(each))
    for (const db of databases) for (let i = 0; i < 5; i++) await db.pool.query('select 1')
    const status = async () => {
      const args = ['database', 'status', '--connect', '127.0.0.1:1', '--json']
      const { stdout } = await runInProcess(args, { store: () => new ReferenceStore(model) })
      const lines = stdout.split('\n').filter((line) => line !== '')
      return lines.map((line) => JSON.parse(line)).find(({ database }) => servers.urls[0]!.endsWith(database))
    }
    await expect.poll(status).toMatchObject({
      servers: [{ role: 'primary' }, { role: 'replica', timeline: 1 }, { role: 'replica', timeline: 1 }],
    })
    expect(JSON.stringify(await status())).not.toMatch(/app(:\w+)?@/)
    await Promise.all(databases.map((db) => db.close()))
  })
})
