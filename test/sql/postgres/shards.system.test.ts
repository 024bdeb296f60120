import * as fc from 'fast-check'
import pg, { type Pool } from 'pg'
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import { Dure } from '../../../src/app/dure.ts'
import { internal } from '../../../src/foundation/internal.ts'
import { ReferenceModel } from '../../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../src/ports/key-value/reference/reference-store.ts'
import { type TestPostgres, testPostgres } from '../../../src/proof/clusters/postgres/test-postgres.ts'
import { pause } from '../../../src/proof/clusters/wait-for.ts'
import { nodeTime } from '../../../src/runtime/node/node-time.ts'
import type { ShardedDatabase } from '../../../src/sql/dialects/postgres/shards/sharded-database.ts'
import { SqlSession } from '../../../src/sql/replicas/sql-sessions.ts'
import { ShardMaps } from '../../../src/sql/shards/shard-map.ts'
import { ask } from '../../support/servers/ask.ts'
import { requirePostgres } from '../../support/servers/postgres-server.ts'
import { idsByShard } from '../shard-servers.ts'

const { clock, timer } = nodeTime
const tables = { customer: 'id', bought: 'customer', country: null }

describe.runIf(requirePostgres())('databases with shards', { timeout: 120_000 }, () => {
  let servers: TestPostgres
  let dure: Dure
  let round = 0
  beforeAll(async () => {
    servers = await testPostgres({ replicas: 1, lagMs: 3 })
  }, 60_000)
  afterAll(() => servers.close())
  beforeEach(async () => {
    round++
    dure = new Dure(new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })))
    for (const name of ['a', 'b', 'c']) await ask(servers.urls[0]!, `create database ${name}${round}`)
  })

  const open = (names: string): ShardedDatabase => {
    const [primary, replica] = servers.urls.map(
      (url) => (name: string) => url.replace('/postgres', `/${name}${round}`),
    )
    const shards = [...names].map((name) => [name, { primary: primary!(name), replicas: [replica!(name)] }])
    return dure.databases({ shards: Object.fromEntries(shards), waitMs: 5_000 })
  }
  const create = (shop: ShardedDatabase) =>
    shop.each(({ pool }) =>
      pool.query(`
        create table country (name text primary key);
        create table customer (id int primary key, name text not null, since timestamptz not null default now());
        create table bought (customer int references customer, place int, price numeric not null, note jsonb, half numeric generated always as (price / 2) stored,
          primary key (customer, place))`),
    )
  const fill = async (shop: ShardedDatabase, count: number) => {
    await shop.rebalance(tables)
    const lanes = Array.from({ length: 8 }, async (_, lane) => {
      for (let id = lane; id < count; id += 8) {
        const { pool } = shop.on(id)
        await pool.query('insert into customer (id, name) values ($1, $2)', [id, `name ${id % 10}`])
        await pool.query(`insert into bought values ($1, 1, $2, 'null')`, [id, `${id}.25`])
      }
    })
    await Promise.all(lanes)
  }
  const ids = (pool: Pool) => pool.query<{ id: number }>('select id from customer order by id')

  test('rows are stored on the shard of their id, and a search finds them all in order', async () => {
    await using shop = open('abc')
    await create(shop)
    await fill(shop, 300)
    for (const id of [0, 7, 299]) {
      expect((await shop.on(id).pool.query('select name from customer where id = $1', [id])).rowCount).toBe(1)
    }
    const counts: number[] = []
    await shop.each(async ({ primary }) => void counts.push((await ids(primary)).rowCount!))
    expect(Math.min(...counts)).toBeGreaterThan(60)
    const found = await shop.search(ids, { orderBy: 'id' })
    expect(found.map(({ id }) => id)).toEqual(Array.from({ length: 300 }, (_, id) => id))
    const dearest = await shop.search(
      (pool) => pool.query('select customer, price from bought order by price desc limit $1', [3]),
      { orderBy: 'price desc', limit: 3 },
    )
    expect(dearest).toEqual([299, 298, 297].map((id) => ({ customer: id, price: `${id}.25` })))
    const sums = await shop.search<{ name: string; count: string; total: string }>(
      (pool) =>
        pool.query(
          'select name, count(*), sum(price) as total from customer join bought on customer = id group by name',
        ),
      { combine: { count: 'sum', total: 'sum' } },
    )
    expect(sums).toHaveLength(10)
    expect(sums.find(({ name }) => name === 'name 3')).toEqual({
      name: 'name 3',
      count: '30',
      total: '4447.50',
    })
  })

  test('a search whose results cannot be merged reliably is refused with the reason', async () => {
    await using shop = open('ab')
    await create(shop)
    await fill(shop, 20)
    const search = (text: string, options = {}) => shop.search((pool) => pool.query(text), options)
    const refused: readonly (readonly [string, object, string])[] = [
      ['select count(*) from customer', {}, 'count() aggregates each shard separately'],
      ['select avg(price) from bought', { combine: { avg: 'sum' } }, 'avg() over several shards'],
      [
        'select count(distinct name) from customer',
        { combine: { count: 'sum' } },
        '"distinct" applies to each shard',
      ],
      ['select distinct name from customer', {}, '"distinct" applies to each shard'],
      ['select * from customer order by id offset 5', { orderBy: 'id' }, '"offset" applies to each shard'],
      [
        'select * from customer order by id limit 5',
        { orderBy: 'id', limit: 10 },
        'the statement has limit 5',
      ],
      ['select * from customer order by id desc', { orderBy: 'id' }, 'orders by id desc, and search by id'],
      ['select name from customer order by name', { orderBy: 'name' }, 'the order of name is not the same'],
      ['select id from customer', { orderBy: 'name' }, 'column name is missing'],
      ['select rank() over (order by id) from customer', {}, '"over" applies to each shard'],
      ['select coalesce(sum(price), 0) from bought', {}, 'sum() is inside an expression'],
      [
        'select sum(price) / count(*) as mean from bought',
        { combine: { mean: 'sum' } },
        'inside an expression',
      ],
      ['select * from bought where price = (select max(price) from bought)', {}, 'max() is inside'],
      ['select * from (select id from customer limit 3) few', {}, '"limit" applies to each shard'],
      ['select name from customer union select name from country', {}, '"union" applies to each shard'],
      ['select count(*), max(id) from customer', { combine: { count: 'sum' } }, "{ max: 'max' }"],
      ['select count(*) from customer', { combine: { count: 'max' } }, "{ count: 'sum' }"],
      ['select count(*) from customer group by name', { combine: { count: 'sum' } }, 'groups by name'],
      ...[
        'select id % 2 as id, count(*) from customer group by id',
        'select name id, count(*) from customer group by id',
        'select 1 as n, count(*) from (select id as n from customer) c group by n',
        'with c as (select * from customer) select 1 as "id", count(*) from c group by id',
        `select length(key) as key, count(*) from customer, jsonb_each('{"a":1,"b":2}') group by key`,
      ].map((text) => [text, { combine: { count: 'sum' } }, 'which is both an alias'] as const),
      ...[
        'lower(name) as name',
        'lower(name) name',
        'name::char(1)::text',
        'b.*, lower(name) as name',
        'b.*, lower(name) as "name", b.*',
      ].map((list) => {
        const text = `select ${list} from customer join bought b on customer = id order by name collate "C"`
        return [text, { orderBy: 'name' }, "refers to the table's column"] as const
      }),
      ['select min(name) from customer', { combine: { min: 'min' } }, 'is not the same on every server'],
      ['select id from customer order by id limit 3', { limit: 3 }, 'and search by nothing'],
      ['select id from customer limit 1', { orderBy: 'id', limit: 1 }, 'orders by nothing'],
      ['select id from customer order by id nulls first', { orderBy: 'id' }, '"nulls first"'],
      [
        `select (note->>'a')::int as a from bought order by (note->>'b')::int`,
        { orderBy: 'a' },
        'not in the result',
      ],
      [
        `select note->>'a' as a, count(*) from bought group by note->>'a', note->>'b'`,
        { combine: { count: 'sum' } },
        'not in the result',
      ],
      ['select a.* from customer a, customer b order by b.id', { orderBy: 'id' }, 'not in the result'],
      ['select * from customer a, customer b order by a.id', { orderBy: 'id' }, 'two columns called id'],
      ['select distinct a.id, b.id from customer a, customer b', { combine: {} }, 'two columns called id'],
      ['select id from customer', { limit: -1 }, 'limit is'],
      ['delete from customer', {}, 'only read-only statements'],
    ]
    for (const [text, options, reason] of refused) {
      await expect.soft(search(text, options), text).rejects.toThrow(reason)
    }
    for (const [alias, by] of [
      ['odd', 'odd'],
      ['customer', 'customer'],
      ['id', '1'],
    ]) {
      const text = `select id % 2 as ${alias}, count(*) from customer group by ${by}`
      expect(await search(text, { combine: { count: 'sum' } })).toMatchObject([
        { count: '10' },
        { count: '10' },
      ])
    }
    for (const list of ['c.*', 'b.*, c.id', '*']) {
      const text = `select ${list} from customer c join bought b on customer = id order by c.id`
      expect(await search(text, { orderBy: 'id' })).toHaveLength(20)
    }
    for (const [list, by] of [
      ['name', 'name'],
      ['c.name collate "C" as name', 'name'],
      ['lower(name) as small, c.*, upper(name) as large', 'name'],
      ['lower(name) as name', 'lower(name)'],
    ]) {
      const text = `select ${list} from customer c order by ${by} collate "C"`
      expect(await search(text, { orderBy: 'name' })).toHaveLength(20)
    }
    expect(await search('select distinct name from customer', { combine: {} })).toHaveLength(10)
  })

  test('every form of pg query finds rows that another process has moved, and SQL errors are reported', async () => {
    await using shop = open('ab')
    await create(shop)
    await fill(shop, 20)
    const text = 'select id from customer where id >= $1 order by id'
    const configs = [
      {},
      { name: 'kept' },
      { rows: 3 },
      { query_timeout: 60_000 },
      { text: text.replace('$1', '0'), values: [] },
    ]
    await using cleanup = new AsyncDisposableStack()
    const searches = configs.map((more) => {
      const [other, config] = [cleanup.use(open('ab')), { text, values: [0], ...more }]
      return async () => {
        const found = await other.search(async (pool) => (await pool.query(config)).rows.reverse(), {
          orderBy: 'id',
        })
        expect(found).toEqual(Array.from({ length: 20 }, (_, id) => ({ id })))
        return other
      }
    })
    const others = await Promise.all(searches.map((search) => search()))
    await shop.rebalance(tables, { without: ['a'] })
    for (const [i, other] of others.entries()) {
      for (let id = 0; id < 20; id++) {
        const { rows } = await other.on(id).pool.query({ text, values: [0], ...configs[i] })
        expect(rows).toContainEqual({ id })
      }
    }
    await Promise.all(searches.map((search) => search()))
    const { pool } = shop.on(1)
    await expect(pool.query(text, ['one'])).rejects.toMatchObject({ code: '22P02' })
    await expect(pool.query('select $1 from absent', [1])).rejects.toMatchObject({ code: '42P01' })
    expect((await pool.query({ text, rowMode: 'array' }, [19])).rows).toEqual([[19]])
    const few = (count: number) =>
      shop.search((each) => each.query(`${text} limit $2`, [0, count]), { orderBy: 'id', limit: 5 })
    expect(await few(5)).toHaveLength(5)
    await expect(few(4)).rejects.toThrow('the statement has limit 4')
  })

  test('a read misses no row when its slot moves back between the read and the ownership check', async () => {
    const shards = Object.fromEntries(
      [...'ab'].map((name) => [name, servers.urls[0]!.replace('/postgres', `/${name}${round}`)]),
    )
    await using shop = dure.databases({ shards })
    await create(shop)
    await fill(shop, 20)
    const id = (await ask(shards.a!, 'select min(id) as id from customer'))[0]!.id as number
    await using cleanup = new AsyncDisposableStack()
    const [reader, writer] = [0, 1].map(() => cleanup.use(dure.databases({ shards })))
    for (const old of [reader!, writer!]) await old.search(ids, { orderBy: 'id' })
    await shop.rebalance(tables, { without: ['a'] })
    // The read has taken its snapshot when it waits for this lock.
    const gate = new pg.Client(shards.a)
    await gate.connect()
    cleanup.defer(() => gate.end())
    await gate.query(`create view gated as select pg_advisory_xact_lock_shared(1)::text as passed`)
    await ask(shards.b!, `create view gated as select '' as passed`)
    await gate.query('select pg_advisory_lock(1)')
    const text = 'select (select passed from gated), (select id from customer where id = $1)'
    const reading = reader!.on(id).pool.query(text, [id])
    const waiting = () => gate.query(`select from pg_locks where locktype = 'advisory' and not granted`)
    await expect.poll(async () => (await waiting()).rowCount, { timeout: 60_000 }).toBe(1)
    await shop.rebalance(tables)
    await gate.query('select pg_advisory_unlock(1)')
    expect((await reading).rows).toMatchObject([{ id }])
    // A session must learn of both moves, or a late replica of the shard in between could answer it.
    const sessions = [new SqlSession(), new SqlSession()]
    for (const [i, each] of [writer!, shop].entries())
      await dure[internal].databases.sessions.run(sessions[i]!, () =>
        each.on(id).pool.query('update customer set name = name'),
      )
    const { system } = new ShardMaps(undefined as never, 'default', [])
    expect(sessions.map((session) => session.position(system)?.at)).toEqual([3n, 3n])
  })

  test('a shard whose slot table lacks the column `since` still serves reads', async () => {
    await using shop = open('ab')
    await create(shop)
    await fill(shop, 5)
    await shop.each(({ primary }) => primary.query('alter table dure_shards.slot drop column since'))
    await using later = open('ab')
    expect((await later.on(1).pool.query('select from customer where id = 1')).rowCount).toBe(1)
  })

  test('reads continue when a connection loses its prepared statements, as behind a pooler', async () => {
    await using shop = dure.databases({
      shards: { a: servers.urls[0]!.replace('/postgres', `/a${round}`) },
      pool: { max: 1 },
    })
    await create(shop)
    await fill(shop, 3)
    const prepared: unknown[] = []
    for (let i = 0; i < 3; i++) {
      expect(await shop.search(ids, { orderBy: 'id' })).toHaveLength(3)
      await shop.each(async ({ primary }) => {
        prepared.push((await primary.query('select from pg_prepared_statements')).rowCount)
        await primary.query('deallocate all')
      })
    }
    expect(prepared).toEqual([1, 0, 0])
  })

  test('a search of random rows on three shards gives the same result as on one database', async () => {
    await using shop = open('abc')
    await using whole = dure.databases({ primary: servers.urls[0]! })
    const table = 'create table line (id int, amount numeric, ratio float8, word text, day date)'
    await whole.pool.query(table)
    await shop.each(({ pool }) => pool.query(table))
    await shop.rebalance({ line: 'id' })
    const owned = idsByShard('abc')
    const nullOr = (...values: string[]) => fc.constantFrom(null, ...values)
    const row = fc.record({
      shard: fc.constantFrom('a', 'b', 'c'),
      amount: nullOr('-0.25', '9.00', '10.00', '12345678901234567890.01'),
      ratio: nullOr('NaN', 'Infinity', '-1.5', '1e30'),
      word: nullOr('', 'a', 'B', 'ä', '10', '9', '～', '😀'),
      day: nullOr('1969-12-31', '2030-01-01'),
    })
    const combine = { count: 'sum', sum: 'sum', min: 'min', max: 'max' } as const
    const totals = 'count(*), sum(amount), min(day), max(ratio)'
    const property = fc.property(
      fc.array(row, { maxLength: 30, size: 'max' }),
      fc.nat(12),
      fc.constantFrom('asc', 'desc'),
      async (drawn, limit, way) => {
        const rows = drawn.map((each, i) => ({ ...each, id: owned[each.shard]![i] }))
        const replace = (pool: Pool, by: typeof rows) =>
          pool.query(
            'with gone as (delete from line) insert into line select * from json_populate_recordset(null::public.line, $1)',
            [JSON.stringify(by)],
          )
        await replace(whole.pool, rows)
        await shop.each(({ pool }, name) =>
          replace(
            pool,
            rows.filter(({ shard }) => shard === name),
          ),
        )
        for (const column of ['amount', 'ratio', 'word', 'day']) {
          const order = `order by ${column} ${column === 'word' ? 'collate "C"' : ''} ${way}`
          const orderBy = `${column} ${way}`
          for (const [text, options] of [
            [`select * from line ${order}, line.id limit ${limit}`, { orderBy: `${orderBy}, id`, limit }],
            [`select ${column}, ${totals} from line group by 1 ${order}`, { orderBy, combine }],
            [`select ${totals} from line where ${column} is distinct from null; `, { combine }],
          ] as const) {
            expect(await shop.search((pool) => pool.query(text), options), text).toEqual(
              (await whole.pool.query(text)).rows,
            )
          }
        }
      },
    )
    await fc.assert(property, { numRuns: 25 })
  })

  test('rows move to a new shard during reads and writes, and none is lost, duplicated or missed', async () => {
    await using before = open('ab')
    await create(before)
    await fill(before, 400)
    await using shop = open('abc')
    await shop.each(async ({ pool }, name) => {
      if (name === 'c') await create({ each: (run: (db: object) => unknown) => run({ pool }) } as never)
    })
    let isMoving = true
    let next = 1_000
    const written: number[] = []
    const wrong: string[] = []
    // A writer that knows the third shard. It uses both transactions and single statements.
    const write = async (isTransaction: boolean) => {
      while (isMoving) {
        const id = next++
        const client = await shop.on(id).pool.connect()
        if (isTransaction) await client.query('begin isolation level repeatable read')
        await client.query('insert into customer (id, name) values ($1, $2)', [id, 'new'])
        await client.query('insert into bought values ($1, 1, 1)', [id])
        if (isTransaction) await client.query('commit')
        client.release()
        written.push(id)
        if ((await shop.on(id).pool.query('select from bought where customer = $1', [id])).rowCount !== 1)
          wrong.push(`${id} is missing`)
      }
    }
    const search = async () => {
      while (isMoving) {
        const least = written.length
        const rows = await shop.search((pool) => pool.query('select id from customer order by id'), {
          orderBy: 'id',
        })
        const distinct = new Set(rows.map(({ id }: { id?: number }) => id))
        if (distinct.size !== rows.length) wrong.push('a row was seen twice')
        if (rows.length < 400 + least) wrong.push(`${rows.length} of ${400 + least} rows were seen`)
        await pause(5)
      }
    }
    const running = Promise.all([write(false), write(true), search()])
    await pause(100)
    try {
      await shop.rebalance(tables)
      await pause(100)
    } finally {
      isMoving = false
    }
    await running
    expect(wrong).toEqual([])
    expect(await shop.search(ids, { orderBy: 'id' })).toHaveLength(400 + written.length)
    let [onNew, moved] = [0, 0]
    await shop.each(async ({ primary }, name) => {
      const { rows } = await primary.query(
        `select count(*)::int, bool_and(note = 'null') as same, min(customer) as first from bought where customer < 400`,
      )
      if (name === 'c') [onNew, moved] = [rows[0].count, rows[0].first]
      expect(rows[0].same).toBe(true)
    })
    expect(onNew).toBeGreaterThan(80)
    // A second rebalance has nothing to do, and a process that knows only two shards gets an error.
    await shop.rebalance(tables)
    await expect(before.on(moved).pool.query('select from customer')).rejects.toThrow(
      'the shard "c" has rows',
    )
  })

  test('a session reads its write after a move, even on a process with the old map and a lagging replica', async () => {
    await using apart = await testPostgres()
    const [primary, replica] = servers.urls.map((url) => url.replace('/postgres', `/a${round}`))
    const shards = { a: { primary: primary!, replicas: [replica!] }, b: apart.urls[0]! }
    await using shop = dure.databases({ shards })
    await using other = dure.databases({ shards, lagMs: 600_000 })
    await create(shop)
    await fill(shop, 20)
    const onA = async (url: string) => (await ask(url, 'select min(id) as id from customer'))[0]!.id as number
    const id = await onA(primary!)
    const sessions = dure[internal].databases.sessions
    const nameIn = (session: SqlSession) =>
      sessions.run(session, async () => {
        const { rows } = await other.on(id).pool.query('select name from customer where id = $1', [id])
        return rows[0]?.name
      })
    const readsOfReplica = async () => (await other.status()).a![1]!.reads
    await expect
      .poll(async () => (await nameIn(new SqlSession())) && readsOfReplica(), { timeout: 30_000 })
      .toBeGreaterThan(0)
    await ask(replica!, 'select pg_wal_replay_pause()')
    try {
      await shop.rebalance(tables, { without: ['a'] })
      const visitor = new SqlSession()
      await sessions.run(visitor, () => shop.on(id).pool.query("update customer set name = 'new'"))
      expect(await nameIn(new SqlSession(visitor.toString()))).toBe('new')
    } finally {
      await ask(replica!, 'select pg_wal_replay_resume()')
    }
  })

  test('a move that is interrupted at any point can be resumed, and each row exists exactly once', async () => {
    await using shop = open('abc')
    await create(shop)
    await fill(shop, 200)
    const cutAll = (waitMs = 0) =>
      ask(
        servers.urls[0]!,
        `select pg_terminate_backend(pid, ${waitMs}) from pg_stat_activity where datname ~ '^[abc]${round}$' and backend_type = 'client backend'`,
      )
    let interrupted = 0
    for (let i = 0; i < 24; i++) {
      const without = i % 2 === 0 ? ['c'] : []
      const moving = shop.rebalance(tables, { without }).catch(() => interrupted++)
      await pause(8 * i)
      await cutAll()
      await moving
    }
    expect(interrupted).toBeGreaterThan(5)
    // A backend ends some time after its signal. Wait, so that the pools no longer hand out such a connection.
    await cutAll(10_000)
    await shop.rebalance(tables, { without: ['c'] })
    expect((await shop.search(ids, { orderBy: 'id' })).map(({ id }) => id)).toEqual(
      Array.from({ length: 200 }, (_, id) => id),
    )
    const prices = await shop.search<{ sum: string }>((pool) => pool.query('select sum(price) from bought'), {
      combine: { sum: 'sum' },
    })
    expect(prices).toEqual([{ sum: '19950.00' }])
    await shop.close()
    await using smaller = open('ab')
    expect((await smaller.on(7).pool.query('select name from customer where id = 7')).rowCount).toBe(1)
  })
})
