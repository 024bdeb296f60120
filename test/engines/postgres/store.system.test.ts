import { randomUUID } from 'node:crypto'
import { drizzle } from 'drizzle-orm/node-postgres'
import { Kysely, PostgresDialect } from 'kysely'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { Dure } from '../../../src/app/dure.ts'
import type { OpenTransaction } from '../../../src/blocks/core/orm-adapters/open-transaction.ts'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { postgres } from '../../../src/engines/postgres/postgres.ts'
import { REVISION } from '../../../src/engines/postgres/schema/schema-sql.ts'
import type { KeyValueStore } from '../../../src/ports/key-value/key-value-store.ts'
import { absent } from '../../../src/ports/key-value/version.ts'
import { freePorts } from '../../../src/proof/clusters/free-ports.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'
import { TcpDoor } from '../../support/servers/tcp-door.ts'

const utf8 = (text: string) => new TextEncoder().encode(text)

describe.runIf(requirePostgres())('the engine for PostgreSQL', { timeout: 60_000 }, () => {
  const server = new PostgresServer()
  let store: KeyValueStore
  let client: pg.Client
  beforeAll(async () => {
    await server.start()
    store = await server.open()
    client = new pg.Client(server.url)
    await client.connect()
  }, 60_000)
  afterAll(async () => {
    await client.end()
    await store.close()
    await server[Symbol.asyncDispose]()
  })

  test('a copy of a batch that arrives after the next batch changes nothing', async () => {
    const id = randomUUID()
    const key = utf8('late/')
    const send = async (batch: number) => {
      const operation = { kind: 'append', key: Buffer.from(key).toString('base64'), value: '', count: 1 }
      const requests = JSON.stringify([{ compare: [], ranges: [], operations: [operation] }])
      await client.query('select dure.commit(9, $1, $2, $3)', [id, batch, requests])
    }
    for (const batch of [1, 1, 2, 1]) await send(batch)
    const rows = []
    for await (const row of store.range({ from: key, to: utf8('late0') })) rows.push(row)
    expect(rows).toHaveLength(2)
  })

  test('a user without the right to create schemas can use one that belongs to it, also without its revision', async () => {
    await client.query('create role guest login')
    await client.query('create schema given authorization guest')
    const engine = postgres({ url: server.url.replace('app@', 'guest@'), schema: 'given' })
    const guest = await engine.open()
    await guest.put(utf8('a'), utf8('1'))
    await guest.close()
    // A restore without comments leaves this state.
    await client.query('comment on function given.commit(uuid, bigint, jsonb) is null')
    const next = await engine.open()
    expect(await next.get(utf8('a'))).toMatchObject({ exists: true })
    await next.close()
    const { rows } = await client.query(
      "select obj_description('given.commit(uuid, bigint, jsonb)'::regprocedure, 'pg_proc') as revision",
    )
    expect(rows).toEqual([{ revision: `${REVISION}` }])
  })

  test('a configured server that refuses connections does not prevent the store from finding its primary', async () => {
    const refusing = server.url.replace('app@', 'stranger@')
    await using found = await postgres({ url: refusing, replicas: [server.url] }).open()
    await found.put(utf8('found'), utf8('1'))
    await using refused = await postgres({ url: refusing, replicas: [refusing] }).open()
    await expect(refused.get(utf8('found'))).rejects.toMatchObject({ code: 'invalid' })
  })

  test('an idempotency key with a NUL character is accepted, and does not affect other writes', async () => {
    const put = (name: string, idempotencyKey?: string) =>
      store.put(utf8(name), utf8('1'), { ifVersion: absent, ...(idempotencyKey && { idempotencyKey }) })
    const [first] = await Promise.all([put('keyed', 'a\0b'), put('neighbour')])
    expect(await put('keyed', 'a\0b')).toEqual(first)
  })

  test('a range read times out if the server stops responding between its pages', async () => {
    await using door = await TcpDoor.before(new URL(server.url).host)
    const cutOff = await postgres({ url: server.url.replace(/127.*(?=\/)/, door.endpoint) }).open()
    const operations = Array.from(
      { length: 6 },
      (_, i) => ({ kind: 'put', key: utf8(`s/${i}`), value: utf8('') }) as const,
    )
    await cutOff.commit({ operations })
    let rows = 0
    const read = async () => {
      for await (const _ of cutOff.range(
        { from: utf8('s/'), to: utf8('s0') },
        { pageSize: 2, timeoutMs: 500 },
      )) {
        if (++rows === 2) door.swallowAnswers()
      }
    }
    await expect(read()).rejects.toMatchObject({ code: 'timeout' })
    expect(rows).toBe(2)
    await cutOff.close({ timeoutMs: 0 })
  })

  test('a write that gets no response inside the transaction of the caller has an unknown outcome', async () => {
    const tx = { getTransactionStatus: () => 'T', query: () => new Promise<never>(() => {}) }
    const options = { tx, timeoutMs: 50 } as object
    const commit = store.commit({ operations: [{ kind: 'delete', key: utf8('a') }] }, options)
    await expect(commit).rejects.toMatchObject({ code: 'timeout', outcome: 'unknown' })
  })

  test('transact commits and rolls back with a Kysely or Drizzle transaction, and refuses a tx that is not a transaction', async () => {
    await using dure = new Dure(await server.open())
    const pool = new pg.Pool({ connectionString: server.url })
    const kysely = new Kysely({ dialect: new PostgresDialect({ pool }) })
    const orm = drizzle({ client: pool })
    const totals = dure.keyspace<number>('totals')
    const count = (tx: OpenTransaction) =>
      dure.transact(async (own) => own.put(totals, 'all', ((await own.get(totals, 'all')).value ?? 0) + 1), {
        tx,
      })
    const regret = (tx: OpenTransaction) => count(tx).then(() => Promise.reject(new Error('regretted')))
    await kysely.transaction().execute(count)
    await orm.transaction(count)
    await expect(kysely.transaction().execute(regret)).rejects.toThrow('regretted')
    await expect(orm.transaction(regret)).rejects.toThrow('regretted')
    for (const none of [pool, client, kysely, orm as never])
      await expect(count(none)).rejects.toThrow('no open transaction')
    expect((await totals.get('all')).value).toBe(2)

    await client.query('begin isolation level repeatable read; select 1')
    await totals.put('other', 1)
    await expect(count(client)).rejects.toMatchObject({ cause: { code: '40001' } })
    await client.query('rollback')
    await pool.end()
    const { stdout } = await runInProcess(['--engine', server.url, 'get', 'all', '--keyspace', 'totals'])
    expect(stdout.trim()).toBe('2')
  })

  test('add, addMany and the result after tx.confirm follow an SQL transaction', async () => {
    await using dure = new Dure(await server.open())
    const queue = dure.queue<string, string>('joined')
    for (const end of ['rollback', 'commit']) {
      await client.query('begin')
      for (const _ of [1, 2])
        expect(await queue.add(end, { tx: client, idempotencyKey: 'a' })).toBeUndefined()
      expect(await queue.addMany(Array(200).fill(end), { tx: client, delayMs: 60_000 })).toBeUndefined()
      expect(await queue.count()).toMatchObject({ waiting: 0, delayed: 0 })
      await client.query(end)
    }
    expect(await queue.count()).toMatchObject({ waiting: 1, delayed: 200 })
    await using _worker = await queue.work(async (job) => {
      await client.query('begin')
      await dure.transact((tx) => tx.confirm(job), { tx: client })
      await client.query('commit')
      return job.data
    })
    expect(await queue.result('a')).toBe('commit')
  })

  test('events that are confirmed inside SQL transactions are each handled once', async () => {
    await using dure = new Dure(await server.open())
    const orders = dure.topic<number>('confirmed', { key: () => 'one' })
    for (let i = 0; i < 20; i++) await orders.publish(i)
    const handled: number[] = []
    await using _member = await orders.subscribe('billing', async (event) => {
      handled.push(event.data)
      await client.query('begin')
      await dure.transact((tx) => tx.confirm(event), { tx: client }).finally(() => client.query('commit'))
    })
    await expect.poll(() => orders.groups()).toMatchObject([{ events: 0 }])
    expect(handled).toEqual(Array.from({ length: 20 }, (_, i) => i))
  })

  test('it creates only one schema beside existing tables, and dropping that schema leaves nothing behind', async () => {
    await client.query(
      "create table entry as select 'mine' as key; create table state as select 7 as commits",
    )
    const catalogs = ['class', 'proc', 'type', 'namespace', 'extension', 'trigger', 'authid']
    const objects = async () =>
      (
        await client.query(
          `${catalogs.map((name) => `select oid from pg_${name}`).join(' union all ')} order by 1`,
        )
      ).rows
    const before = await objects()
    const guests = await Promise.all(
      [1, 2, 3].map(() => postgres({ url: server.url, schema: 'passing' }).open()),
    )
    await Promise.all(guests.map((guest) => guest.put(utf8('a'), utf8('1'))))
    await Promise.all(guests.map((guest) => guest.close()))
    await client.query('drop schema passing cascade')
    expect(await objects()).toEqual(before)
    expect((await client.query('select * from entry, state')).rows).toEqual([{ key: 'mine', commits: 7 }])
  })

  test('the dashboard shows its queues and databases without a password, and reports an outage of the server', async () => {
    await using dure = new Dure(await server.open())
    await dure.queue('mails').add('hello')
    await using db = dure.databases({ primary: server.url })
    await db.status()
    await using door = await TcpDoor.before(new URL(server.url).host)
    const [port] = await freePorts(1)
    const stop = new AbortController()
    const args = [
      'dashboard',
      `--engine=postgres://app:hunter2@${door.endpoint}/postgres`,
      '--port',
      `${port}`,
    ]
    const env = { DURE_DASHBOARD_TOKEN: 'the-token-of-the-workers' }
    const running = runInProcess(args, { env, interrupted: stop.signal })
    const url = `http://127.0.0.1:${port}`
    const headers = { authorization: `Bearer ${env.DURE_DASHBOARD_TOKEN}` }
    const text = async (path: string) => (await fetch(`${url}/${path}`, { headers })).text()
    await expect.poll(() => text('v1/dashboard')).toContain('"engine":"PostgreSQL"')
    expect((await fetch(`${url}/v1/contents?kind=queues`)).status).toBe(401)
    expect(await text('v1/dashboard')).not.toMatch(/hunter2|"problem"/)
    expect(await text('v1/contents?kind=queues')).toContain('"mails"')
    await expect.poll(() => text('v1/contents?kind=databases')).toContain('"primary"')
    await door[Symbol.asyncDispose]()
    await expect.poll(() => text('v1/dashboard')).toContain('"problem"')
    stop.abort()
    expect(await running).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(`^${url}/#token=[0-9a-f]{48}\n$`),
    })
    expect(await runInProcess(['dashboard'])).toMatchObject({ code: 64 })
  })
})
