import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import type { Dure } from '../../../src/app/dure.ts'
import { firstMap, slotOf } from '../../../src/sql/shards/shard-map.ts'
import { PostgresServer, requirePostgres, runPostgresProgram } from '../../support/servers/postgres-server.ts'
import {
  type Database,
  dialects,
  newDure,
  postgresAt,
  type ShardServer,
  type Shop,
} from '../shard-servers.ts'

const SCHEMA = 'create table orders (customer int, note int); create table products (price int)'
const tables = { orders: 'customer', products: null }
const NOT_OWNED = /does not own.*on\(id\).*delete/
const ONE_SHARD = /reference table.*each\(\)/

const { slots } = firstMap(['a', 'b'])
const ownerOf = (id: number | string) => slots[slotOf(String(id))]!
const IDS = Array.from({ length: 40 }, (_, i) => i + 1)
const [ON_A, ALSO_ON_A] = IDS.filter((id) => ownerOf(id) === 'a') as [number, number]
const ON_B = IDS.find((id) => ownerOf(id) === 'b')!
const insert = (id: number | string | null) => `insert into orders values (${id}, 0)`

/** Strings of characters with every length in UTF-8, including the first and the last of each. */
function sampleTexts(): readonly string[] {
  const characters = [...'aZ7-é한中😀𝒳\x01\x7f\x80\u07ff\u0800\ud7ff\ue000\uffff\u{10000}\u{10ffff}']
  const mixed = Array.from({ length: 150 }, (_, i) =>
    Array.from({ length: 2 + (i % 30) }, (_, j) => characters[slotOf(`${i} ${j}`) % characters.length]).join(
      '',
    ),
  )
  return ['', 'Kim', 'kim', 'kim ', ...characters, ...mixed]
}

for (const { name, isPostgres, isInstalled, start } of dialects) {
  describe.runIf(isInstalled())(`the write checks of shards on ${name}`, { timeout: 120_000 }, () => {
    const cleanup = new AsyncDisposableStack()
    let server: ShardServer
    let dure: Dure
    let a: Database
    let b: Database
    beforeAll(async () => {
      server = await start(cleanup)
    }, 180_000)
    afterAll(() => cleanup.disposeAsync(), 60_000)
    beforeEach(async () => {
      dure = newDure()
      a = await server.create()
      b = await server.create()
    }, 60_000)
    const onBoth = (text: string) => Promise.all([a.query(text), b.query(text)])
    const open = () => server.open(dure, { a: a.url, b: b.url })
    const setUp = async (schema = SCHEMA, keys: Parameters<Shop['rebalance']>[0] = tables) => {
      await onBoth(schema)
      const shop = open()
      await shop.rebalance(keys)
      return shop
    }
    const slotTable = isPostgres ? 'dure_shards.slot' : 'dure_shards_slot'

    test('a row of another shard is refused, whoever writes it', async () => {
      await using shop = await setUp()
      await expect(shop.on(ON_A, insert(ON_B))).rejects.toThrow(NOT_OWNED)
      await expect(shop.each(insert(ON_B))).rejects.toThrow(NOT_OWNED)
      await expect(a.query(insert(ON_B))).rejects.toThrow(NOT_OWNED)
      if (!isPostgres)
        await expect(a.query(`insert ignore into orders values (${ON_B}, 0)`)).rejects.toThrow(NOT_OWNED)
      expect(await a.query('select * from orders')).toEqual([])
      await shop.on(ON_A, insert(ALSO_ON_A))
      await shop.on(ON_A, insert(null))
      await b.query(insert(ON_B))
    })

    test('a shard key changes only to an id of the same shard', async () => {
      await using shop = await setUp()
      for (const id of IDS) {
        await shop.on(id, insert(id))
        const updating = shop.on(id, `update orders set customer = ${id + 100} where customer = ${id}`)
        const stays = ownerOf(id) === ownerOf(id + 100)
        await (stays ? updating : expect(updating).rejects.toThrow(NOT_OWNED))
        const now = stays ? id + 100 : id
        expect(await shop.on(now, `select 1 from orders where customer = ${now}`)).toHaveLength(1)
      }
    })

    test('an id that is not spelled as it is stored cannot misplace a row', async () => {
      const hasUuid = isPostgres || name === 'MariaDB'
      await using shop = await setUp(
        `${SCHEMA}; create table users (id ${hasUuid ? 'uuid' : 'text'}); create table tags (name varchar(40))`,
        {
          ...tables,
          // With a text key, `on(id)` accepts every spelling.
          tags: 'name',
          ...(hasUuid && { users: 'id' }),
        },
      )
      const padded = IDS.find((id) => ownerOf(id) !== ownerOf(`00${id}`))
      await expect(shop.on(`00${padded}`, insert(`'00${padded}'`))).rejects.toThrow(NOT_OWNED)
      if (!hasUuid) return
      const uuid = IDS.map((id) => `abcdef12-3456-4789-8abc-${String(id).padStart(12, '0')}`).find(
        (id) => ownerOf(id) !== ownerOf(id.toUpperCase()),
      )!
      const upper = uuid.toUpperCase()
      await expect(shop.on(upper, `insert into users values ('${upper}')`)).rejects.toThrow(NOT_OWNED)
      await shop.on(uuid, `insert into users values ('${upper}')`)
    })

    test('the server hashes every text as slotOf does', async () => {
      await using _ = await setUp('create table users (id varchar(40))', { users: 'id' })
      for (const text of sampleTexts()) {
        const hex = Buffer.from(text).toString('hex')
        const literal = isPostgres ? `convert_from('\\x${hex}', 'UTF8')` : `_utf8mb4 x'${hex}'`
        // The shard gives up only the text's slot, so a refusal shows that the server has computed exactly that one.
        const owner = ownerOf(text) === 'a' ? a : b
        const release = isPostgres ? `delete from ${slotTable}` : `update ${slotTable} set since = null`
        await owner.query(
          `begin; insert into users values (${literal}); ${release} where slot = ${slotOf(text)}`,
        )
        await expect(owner.query(`insert into users values (${literal})`), hex).rejects.toThrow(NOT_OWNED)
        await owner.query('rollback')
      }
    })

    test('a move waits for a row that was written without on(id), and takes it along', async () => {
      await using shop = await setUp()
      await a.query(`begin; ${insert(ON_A)}`)
      const draining = shop.rebalance(tables, { without: ['a'] })
      expect(await Promise.race([draining, sleep(2_000, 'waiting')])).toBe('waiting')
      await a.query('commit')
      await draining
      expect(await b.query('select customer from orders')).toEqual([{ customer: ON_A }])
      await expect(a.query(insert(ON_A))).rejects.toThrow(NOT_OWNED)
    })

    test('a row for another id does not get past a move of its slot', async () => {
      await using shop = await setUp()
      const release = isPostgres ? `delete from ${slotTable}` : `update ${slotTable} set since = null`
      await a.query(`begin; ${release} where slot = ${slotOf(String(ALSO_ON_A))}`)
      const refused = expect(shop.on(ON_A, insert(ALSO_ON_A))).rejects.toThrow(/rows are moving|does not own/)
      await sleep(500)
      await a.query('commit')
      await refused
    })

    test('a reference table is written through each, and not through on(id)', async () => {
      await using shop = await setUp()
      await shop.each('insert into products values (10)')
      for (const text of [
        'update products set price = 12',
        'insert into products values (1)',
        'delete from products',
      ])
        for (const id of [ON_A, "o'hara"]) await expect(shop.on(id, text)).rejects.toThrow(ONE_SHARD)
      await shop.on(ON_A, `insert into orders select ${ON_A}, price from products`)
      // The pools reuse the connections of `on(id)`.
      await shop.each('update products set price = 11')
      expect(await onBoth('select price from products')).toEqual([[{ price: 11 }], [{ price: 11 }]])
    })

    test('a connection does not keep the id of its last transaction', async () => {
      await using shop = await setUp()
      await shop.each(
        isPostgres
          ? 'create function reprice() returns int language sql as $$ insert into products values (1) returning 1 $$'
          : 'create function reprice() returns int begin insert into products values (1); return 1; end',
      )
      await shop.on(ON_A, insert(ON_A))
      await shop.each('select reprice()')
      await expect(shop.on(ON_A, 'select reprice()')).rejects.toThrow(ONE_SHARD)
    })

    test('the checks follow a changed declaration', async () => {
      await using shop = await setUp()
      await shop.rebalance({ orders: 'note', products: 'price' })
      await shop.on(ON_A, `insert into products values (${ON_A})`)
      await a.query(`insert into orders values (${ON_B}, ${ON_A})`)
      await expect(a.query(`insert into orders values (${ON_A}, ${ON_B})`)).rejects.toThrow(NOT_OWNED)
      await shop.rebalance({ orders: null, products: 'price' })
      await a.query(`insert into orders values (${ON_B}, ${ON_B})`)
      await expect(shop.on(ON_A, 'delete from orders')).rejects.toThrow(ONE_SHARD)
    })

    test('a row that was misplaced earlier can be read and deleted', async () => {
      await using shop = await setUp()
      await a.query(
        `${isPostgres ? "begin; set local dure.moving = 'on'" : 'begin; set @dure_moving = 1'}; ${insert(ON_B)}; commit`,
      )
      expect(await shop.search('select customer from orders')).toEqual([{ customer: ON_B }])
      await shop.each(`delete from orders where customer = ${ON_B}`)
      expect(await a.query('select * from orders')).toEqual([])
    })

    test('the check survives a new column type and new names', async () => {
      await using shop = await setUp()
      await shop.on(ON_A, insert(ALSO_ON_A))
      await onBoth(`alter table orders ${isPostgres ? 'alter customer type' : 'modify customer'} bigint`)
      await expect(shop.on(ON_A, insert(ON_B))).rejects.toThrow(NOT_OWNED)
      await onBoth('alter table orders rename to sales; create table orders (customer int, note int)')
      await expect(a.query(`insert into sales values (${ON_B}, 0)`)).rejects.toThrow(NOT_OWNED)
      await onBoth('alter table sales rename column customer to buyer')
      if (isPostgres) await shop.on(ON_A, `insert into sales values (${ON_A}, 0)`)
      await expect(shop.rebalance({ ...tables, sales: 'customer' })).rejects.toThrow(
        'sales has no column customer',
      )
      await shop.rebalance({ ...tables, sales: 'buyer' })
      await shop.on(ON_A, `insert into sales values (${ON_A}, 0)`)
      await expect(a.query(`insert into sales values (${ON_B}, 0)`)).rejects.toThrow(NOT_OWNED)
      await expect(a.query(insert(ON_B))).rejects.toThrow(NOT_OWNED)
    })

    test('a table that has lost its check gets it back, and is scanned again', async () => {
      await using shop = await setUp()
      await a.query(`drop table orders; create table orders (customer int, note int); ${insert(ON_B)}`)
      await expect(shop.rebalance(tables)).rejects.toThrow('belong to another shard')
      await expect(a.query(insert(ON_B))).rejects.toThrow(NOT_OWNED)
    })

    test('partitions and generated keys are checked', async () => {
      const columns = 'source int, customer int generated always as (source + 0) stored'
      await using _ = await setUp(
        isPostgres
          ? `create table orders (${columns}) partition by range (source); create table low partition of orders for values from (0) to (1000)`
          : `create table orders (${columns}) partition by hash (source) partitions 2`,
        { orders: 'customer' },
      )
      await a.query(`insert into orders (source) values (${ON_A})`)
      await expect(a.query(`insert into orders (source) values (${ON_B})`)).rejects.toThrow(NOT_OWNED)
      if (!isPostgres) return
      await a.query(`create table rest (like orders including all); alter table orders attach partition rest default;
        create table high partition of orders for values from (1000) to (2000)`)
      for (const [partition, first] of [
        ['low', 0],
        ['high', 1_000],
        ['rest', 2_000],
      ] as const) {
        const id = IDS.map((each) => first + each).find((each) => ownerOf(each) === 'b')
        await expect(a.query(`insert into ${partition} (source) values (${id})`)).rejects.toThrow(NOT_OWNED)
      }
    })

    test('no shard changes if one lacks a privilege', async () => {
      await onBoth(SCHEMA)
      {
        await using first = open()
        for (const id of [ON_A, ON_B]) await first.on(id, 'select 1')
      }
      const limited = new URL(b.url)
      limited.username = 'writer'
      limited.password = 'secret'
      if (isPostgres) {
        await b.query(`create role writer login password 'secret'; grant usage on schema dure_shards to writer;
          grant all on all tables in schema public, dure_shards to writer`)
      } else {
        await server.administer("create user writer@'127.0.0.1' identified by 'secret'")
        await server.administer(
          `grant select, insert, update, delete on ${limited.pathname.slice(1)}.* to writer@'127.0.0.1'`,
        )
      }
      await using shop = server.open(dure, { a: a.url, b: limited.href })
      const advice = isPostgres
        ? /out of b.*does not own orders and products.*as their owner/
        : /out of b.*TRIGGER/
      await expect(shop.rebalance(tables)).rejects.toThrow(advice)
      await a.query(`begin; ${insert(ON_B)}; rollback`)
      await using owner = open()
      await owner.rebalance(tables)
      await shop.on(ON_B, insert(ON_B))
      await expect(shop.on(ON_B, insert(ON_A))).rejects.toThrow(NOT_OWNED)
      if (isPostgres) await shop.rebalance(tables)
    })

    if (!isPostgres)
      test('binary logging needs a setting or SUPER, but only to install the checks', async () => {
        await using shop = await setUp()
        await server.administer('set global log_bin_trust_function_creators = 0')
        try {
          await shop.rebalance(tables)
          await expect(shop.rebalance({ ...tables, orders: 'note' })).rejects.toThrow(
            /log_bin_trust_function_creators = 1/,
          )
          await expect(a.query(insert(ON_B))).rejects.toThrow(NOT_OWNED)
        } finally {
          await server.administer('set global log_bin_trust_function_creators = 1')
        }
      })

    test('rebalance gives up on a table that a transaction keeps in use', async () => {
      await onBoth(SCHEMA)
      await using shop = open()
      await shop.on(ON_A, insert(ON_A))
      await a.query('begin; select * from orders')
      await expect(shop.rebalance(tables)).rejects.toThrow(/brief lock.*call rebalance again/)
      await a.query('commit')
      await shop.rebalance(tables)
    })

    if (isPostgres)
      test('a date is hashed in one format, whatever the session prints', async () => {
        await using _ = await setUp('create table days (day date)', { days: 'day' })
        await a.query("set datestyle = 'German'")
        for (let day = 10; day < 30; day++) {
          const inserting = a.query(`insert into days values ('2020-01-${day}')`)
          await (ownerOf(`2020-01-${day}`) === 'a' ? inserting : expect(inserting).rejects.toThrow(NOT_OWNED))
        }
      })
  })
}

// The installed server is used, because `pg_dump` refuses a newer one, such as that of `testPostgres`.
test.runIf(requirePostgres())(
  'a dump restores with its checks and its misplaced rows',
  { timeout: 120_000 },
  async () => {
    await using cleanup = new AsyncDisposableStack()
    const installed = cleanup.use(new PostgresServer())
    await installed.start()
    const server = postgresAt(installed.url, cleanup)
    const [a, b] = [await server.create(), await server.create()]
    for (const shard of [a, b]) await shard.query(SCHEMA)
    await using shop = server.open(newDure(), { a: a.url, b: b.url })
    await shop.rebalance(tables)
    await a.query(`begin; set local dure.moving = 'on'; ${insert(ON_B)}; commit; ${insert(ON_A)}`)
    const restore = ({ url }: Database, ...options: string[]) =>
      runPostgresProgram(
        'psql',
        ['--set=ON_ERROR_STOP=1', url],
        runPostgresProgram('pg_dump', [...options, a.url]),
      )

    const whole = await server.create()
    restore(whole)
    expect(await whole.query('select * from orders')).toHaveLength(2)
    await expect(whole.query(insert(ON_B))).rejects.toThrow(NOT_OWNED)

    const oneTable = await server.create()
    expect(() => restore(oneTable, '-t', 'orders')).toThrow('schema "dure_shards" does not exist')
    expect(await oneTable.query('select * from orders')).toHaveLength(2)
  },
)
