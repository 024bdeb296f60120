import mysql2 from 'mysql2'
import pg from 'pg'
import {
  afterAll,
  afterEach,
  beforeAll,
  beforeEach,
  describe,
  expect,
  onTestFinished,
  test,
  vi,
} from 'vitest'
import type { Dure } from '../../../src/app/dure.ts'
import { MoveWaiters } from '../../../src/sql/shards/move-waiters.ts'
import { slotOf } from '../../../src/sql/shards/shard-map.ts'
import { tested } from '../../support/servers/tested-server.ts'
import { type Database, dialects, newDure, type Rows, type ShardServer } from '../shard-servers.ts'

const PATIENT = { timeout: 60_000, interval: 10 }
const IDS = Array.from({ length: 100 }, (_, i) => i)
const tables = { carts: 'customer' }
const add = (id: number) => `update carts set items = items + 1 where customer = ${id}`
const read = (id: number) => `select items from carts where customer = ${id}`

interface Client {
  query(text: string): Promise<unknown>
  serverId(): number
  release(): void
  destroy(): void
}

interface App extends AsyncDisposable {
  on(id: number, text: string): Promise<Rows>
  connect(id: number): Promise<Client>
  search(text: string): Promise<Rows>
}

/** Two connections for each shard, so that two waiting writers would fill a pool. */
function openPostgres(dure: Dure, shards: Record<string, string>, pool: pg.PoolConfig = {}): App {
  const shop = dure.databases({ shards, pool: { max: 2, ...pool } })
  return {
    on: async (id, text) => (await shop.on(id).pool.query(text)).rows,
    async connect(id) {
      const client = (await shop.on(id).pool.connect()) as pg.PoolClient & { readonly processID: number }
      return {
        query: (text) => client.query(text),
        serverId: () => client.processID,
        release: () => client.release(),
        destroy: () => client.release(true),
      }
    },
    search: (text) => shop.search((each) => each.query(text)),
    [Symbol.asyncDispose]: () => shop.close(),
  }
}

function openMariadb(dure: Dure, shards: Record<string, string>, setting?: string): App {
  const shop = dure.databases({ kind: tested.kind, shards, pool: { connectionLimit: 2 } })
  if (setting) shop.on(0).pool.on('connection', (connection) => connection.query(`set ${setting}`))
  return {
    on: async (id, text) => (await shop.on(id).pool.promise().query(text))[0] as Rows,
    async connect(id) {
      const connection = await shop.on(id).pool.promise().getConnection()
      return {
        query: (text) => connection.query(text),
        serverId: () => connection.threadId,
        release: () => connection.release(),
        destroy: () => connection.destroy(),
      }
    },
    search: (text) => shop.search((each) => each.promise().query(text)),
    [Symbol.asyncDispose]: () => shop.close(),
  }
}

for (const { name, isPostgres, isInstalled, start } of dialects) {
  describe.runIf(isInstalled())(`writers that wait for a move on ${name}`, { timeout: 120_000 }, () => {
    const cleanup = new AsyncDisposableStack()
    const slotTable = isPostgres ? 'dure_shards.slot' : 'dure_shards_slot'
    let server: ShardServer
    let dure: Dure
    let a: Database
    let b: Database
    let shards: Record<string, string>
    /** The IDs whose slots the held move has locked, and the others. */
    let moving: number[]
    let staying: number[]
    let rebalanced: Promise<void>
    let waits: { readonly mock: { readonly calls: readonly unknown[] } }

    const open = () => (isPostgres ? openPostgres(dure, shards) : openMariadb(dure, shards))
    const untilWaiting = (count: number) => expect.poll(() => waits.mock.calls.length, PATIENT).toBe(count)
    const openGate = () => b.query(isPostgres ? 'select pg_advisory_unlock_all()' : 'do release_all_locks()')
    const endMove = () => openGate().then(() => rebalanced)
    const failureOf = (result: Promise<unknown>) =>
      result.then(
        () => undefined,
        (error: Error) => error,
      )

    beforeAll(async () => {
      server = await start(cleanup)
      if (!isPostgres) await server.administer('set global log_bin_trust_function_creators = 1')
    }, 180_000)
    afterAll(() => cleanup.disposeAsync(), 60_000)

    // Starts a rebalance, whose first insert on the target waits for a lock that the test holds.
    beforeEach(async () => {
      dure = newDure({ logger: { debug() {}, info() {}, warn() {}, error() {} } })
      a = await server.create()
      b = await server.create()
      shards = { a: a.url, b: b.url }
      // PostgreSQL refuses to move rows past a trigger, but checks constraints.
      const schema = isPostgres
        ? `create function pass() returns boolean language sql set lock_timeout = 0
             as 'select true from pg_advisory_xact_lock(1)';
           create table carts (customer int primary key, items int check (pass()))`
        : 'create table carts (customer int primary key, items int)'
      for (const each of [a, b]) await each.query(schema)
      await a.query(`insert into carts values ${IDS.map((id) => `(${id}, 0)`)}`)
      await b.query(
        isPostgres
          ? 'select pg_advisory_lock(1)'
          : `create trigger gate before insert on carts for each row
               set @passed = if(@dure_moving, get_lock(database(), 120) + release_lock(database()), 0);
             do get_lock(database(), 0)`,
      )
      const operator = server.open(dure, shards)
      rebalanced = operator.rebalance(tables).finally(() => operator[Symbol.asyncDispose]())
      const blocked = isPostgres
        ? "select 1 from pg_locks where locktype = 'advisory' and not granted"
        : "select 1 from information_schema.processlist where state = 'User lock'"
      await expect.poll(() => b.query(blocked), PATIENT).toHaveLength(1)
      const rows = await a.query(`select slot from ${slotTable} for update skip locked`)
      const free = new Set(rows.map(({ slot }) => slot))
      moving = IDS.filter((id) => !free.has(slotOf(String(id))))
      staying = IDS.filter((id) => !moving.includes(id))
      waits = vi.spyOn(MoveWaiters.prototype, 'wait')
    }, 120_000)
    afterEach(async () => {
      vi.restoreAllMocks()
      await endMove()
    }, 120_000)

    test('reads, searches and writes of rows that stay finish while writers wait, and no write is lost', async () => {
      await using app = open()
      const id = moving[0]!
      const transaction = async () => {
        const client = await app.connect(id)
        for (const text of ['begin', add(id), 'commit']) await client.query(text)
        client.release()
      }
      const writes = [1, 2, 3].flatMap(() => [app.on(id, add(id)), transaction()])
      await untilWaiting(6)
      for (const each of IDS) expect(await app.on(each, read(each))).toEqual([{ items: 0 }])
      expect(await app.search('select * from carts')).toHaveLength(IDS.length)
      expect(staying.length).toBeGreaterThanOrEqual(IDS.length / 3)
      for (const each of staying.slice(0, 30)) {
        await app.on(each, `delete from carts where customer = ${each}`)
        await app.on(each, `insert into carts values (${each}, 1)`)
      }
      expect(waits.mock.calls).toHaveLength(6)
      await endMove()
      await Promise.all(writes)
      expect(await b.query(read(id))).toEqual([{ items: 6 }])
    })

    test('many writers share their polls, and lock their slots only once more when the move ends', async () => {
      await using app = open()
      const { prototype } = isPostgres ? pg.Client : mysql2.Connection
      const owner = Object.hasOwn(prototype, 'query') ? prototype : Object.getPrototypeOf(prototype)
      const sent = vi.spyOn(owner as { query(given: unknown): unknown }, 'query')
      const count = (pattern: RegExp) =>
        sent.mock.calls.filter(([given]) => pattern.test(JSON.stringify(given))).length
      const locks = () => count(/where slot = \d+ .*skip locked/)
      const polls = () => count(/where slot in .*skip locked|skip locked.*where slot in/)
      const startMs = performance.now()
      const ids = Array.from({ length: 200 }, (_, i) => moving[i % moving.length]!)
      const writes = ids.map((id) => app.on(id, add(id)))
      await untilWaiting(ids.length)
      const before = polls()
      await expect.poll(polls, PATIENT).toBeGreaterThan(before + 2)
      expect(polls()).toBeLessThan((performance.now() - startMs) / 40)
      expect(locks()).toBe(ids.length)
      await endMove()
      await Promise.all(writes)
      expect(locks()).toBe(2 * ids.length)
      expect(Number((await b.query('select sum(items) as n from carts'))[0]!.n)).toBe(ids.length)
    })

    test('writers continue on the source if the move fails', async () => {
      await using app = open()
      const id = moving[0]!
      const write = app.on(id, add(id))
      await untilWaiting(1)
      const failure = failureOf(rebalanced)
      rebalanced = Promise.resolve()
      if (isPostgres)
        await b.query(
          "select pg_terminate_backend(pid) from pg_locks where locktype = 'advisory' and not granted",
        )
      else {
        const [mover] = await b.query(
          "select id from information_schema.processlist where state = 'User lock'",
        )
        await b.query(`kill ${Object.values(mover!)[0]}`)
      }
      expect(await failure).toBeDefined()
      await write
      expect(await a.query(read(id))).toEqual([{ items: 1 }])
    })

    test('a timeout raises the error of a wait on the server, and writes nothing', async () => {
      const id = moving[0]!
      const statementTimeout = tested.isMysql ? 'max_execution_time = 1000' : 'max_statement_time = 1'
      const apps = isPostgres
        ? [{ lock_timeout: 1_000 }, { statement_timeout: 1_000 }, { query_timeout: 1_000 }].map((pool) =>
            openPostgres(dure, shards, pool),
          )
        : ['innodb_lock_wait_timeout = 1', statementTimeout].map((setting) =>
            openMariadb(dure, shards, setting),
          )
      const compare = async (app: App) => {
        onTestFinished(() => app[Symbol.asyncDispose]() as Promise<void>)
        const slot = slotOf(String(moving[0]))
        const lock = `select 1 from ${slotTable} where slot = ${slot} for update`
        const startMs = performance.now()
        const ours = failureOf(app.on(id, add(id))).then((error) => {
          expect(performance.now() - startMs).toBeGreaterThanOrEqual(1_000)
          return error
        })
        const [found, expected] = await Promise.all([ours, failureOf(app.on(staying[0]!, lock))])
        expect(found).toBeInstanceOf(expected!.constructor)
        expect(found!.message).toContain(expected!.message)
        for (const field of ['code', 'errno', 'sqlState', 'severity'])
          expect(Reflect.get(found!, field), field).toBe(Reflect.get(expected!, field))
      }
      await Promise.all(apps.map(compare))
      await endMove()
      expect(await b.query(read(id))).toEqual([{ items: 0 }])
    })

    if (isPostgres)
      test('a transaction keeps its own settings and its own timeout', async () => {
        await using app = open()
        const id = moving[0]!
        const [hasty, patient] = [await app.connect(id), await app.connect(id)]
        await patient.query('begin isolation level repeatable read, read only')
        const level = patient.query("select current_setting('transaction_isolation') as level")
        await hasty.query('begin')
        await hasty.query("set local lock_timeout = '100ms'")
        await expect(hasty.query(add(id))).rejects.toMatchObject({ code: '55P03' })
        await hasty.query('rollback')
        await endMove()
        expect(await level).toMatchObject({ rows: [{ level: 'repeatable read' }] })
        await expect(patient.query(add(id))).rejects.toMatchObject({ code: '25006' })
        await patient.query('rollback')
        for (const client of [hasty, patient]) client.release()
      })

    if (isPostgres)
      test('a transaction can be cancelled by the process ID that the application has read', async () => {
        await using app = open()
        const client = await app.connect(moving[0]!)
        await client.query('begin')
        const pid = client.serverId()
        const failure = failureOf(client.query(add(moving[0]!)))
        const cancel = `select pg_cancel_backend(pid) from pg_locks where pid = ${pid} and not granted`
        await expect.poll(() => a.query(cancel), PATIENT).toHaveLength(1)
        expect(await failure).toMatchObject({ code: '57014' })
        client.destroy()
      })

    test('destroying a client ends its wait, and closing the database ends all waits', async () => {
      await using app = open()
      const id = moving[0]!
      const client = await app.connect(id)
      const [destroyed, closed] = [failureOf(client.query(add(id))), failureOf(app.on(id, add(id)))]
      await untilWaiting(2)
      client.destroy()
      expect((await destroyed)?.message).toMatch(/released/)
      await app[Symbol.asyncDispose]()
      expect((await closed)?.message).toMatch(/after calling end/)
      await endMove()
      expect(await b.query(read(id))).toEqual([{ items: 0 }])
    })
  })
}
