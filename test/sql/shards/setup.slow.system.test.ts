import { afterAll, beforeAll, beforeEach, describe, expect, type Mock, test, vi } from 'vitest'
import type { Dure } from '../../../src/app/dure.ts'
import { TcpDoor } from '../../support/servers/tcp-door.ts'
import { type Database, dialects, newDure, type ShardServer, type Shop } from '../shard-servers.ts'

const IDS = Array.from({ length: 20 }, (_, i) => i + 1)
const SCHEMA = 'create table orders (customer int); create table products (price int)'
const PRODUCTS = 'insert into products values (4)'
const ORDERS = `insert into orders values ${IDS.map((id) => `(${id})`)}`
const tables = { products: null, orders: 'customer' }

async function expectReachable(shop: Shop): Promise<void> {
  for (const id of IDS)
    expect(await shop.on(id, `select 1 from orders where customer = ${id}`)).toHaveLength(1)
  expect(await shop.search('select * from orders')).toHaveLength(IDS.length)
}

for (const { name, isPostgres, isInstalled, start } of dialects) {
  describe.runIf(isInstalled())(`setting up shards on ${name}`, { timeout: 120_000 }, () => {
    const cleanup = new AsyncDisposableStack()
    let server: ShardServer
    let dure: Dure
    let a: Database
    let b: Database
    let warn: Mock
    beforeAll(async () => {
      server = await start(cleanup)
    }, 180_000)
    afterAll(() => cleanup.disposeAsync(), 60_000)
    beforeEach(async () => {
      warn = vi.fn()
      dure = newDure({ logger: { debug() {}, info() {}, warn, error: warn } })
      a = await server.create()
      b = await server.create()
      await a.query(`${SCHEMA}; ${PRODUCTS}; ${ORDERS}`)
    }, 60_000)
    const open = (url = b.url) => server.open(dure, { b: url, a: a.url })
    const warnings = () => warn.mock.calls.map(([{ event }]) => event)
    const onBoth = (text: string) => Promise.all([a.query(text), b.query(text)])
    const useAlone = async () => {
      await using alone = server.open(dure, { a: a.url })
      await alone.rebalance(tables)
    }

    test('the rows of an existing database are found before and after rebalance', async () => {
      await b.query(`${SCHEMA}; ${PRODUCTS}`)
      await using shop = open()
      await expectReachable(shop)
      expect(await shop.search('select * from products')).toHaveLength(1)
      expect(warnings()).toEqual(['shard-adopted'])
      await shop.rebalance(tables)
      await expectReachable(shop)
      expect(await b.query('select * from orders')).not.toEqual([])
    })

    test('a move does not wait for the lock of a row that stays', async () => {
      await b.query(`${SCHEMA}; ${PRODUCTS}`)
      await onBoth(
        'create table notes (id int primary key, customer int); create index by_customer on notes (customer)',
      )
      await a.query(`insert into notes values ${Array.from({ length: 400 }, (_, i) => `(${i}, ${i % 20})`)}`)
      const keys = { ...tables, notes: 'customer' }
      await using shop = open()
      await shop.rebalance(keys)
      const [staying] = await a.query('select min(id) as id from notes')
      await shop.rebalance(keys, { without: ['b'] })
      await a.query(`analyze ${isPostgres ? '' : 'table'} notes`)
      await a.query(`begin; select 1 from notes where id = ${staying!.id} for update`)
      await shop.rebalance(keys)
      await a.query('rollback')
      expect(await b.query('select id from notes')).not.toEqual([])
    })

    test('nothing is routed while two existing databases have sharded rows', async () => {
      await b.query(`${SCHEMA}; ${PRODUCTS}; insert into orders values (99)`)
      await using shop = open()
      await using other = open()
      await expect(other.on(1, 'select 1')).rejects.toThrow('a and b had different rows')
      await expect(shop.rebalance(tables)).rejects.toThrow('orders on b has rows whose ids belong to another')
      await b.query('delete from orders')
      await shop.rebalance(tables)
      await expectReachable(other)
    })

    test.each(['first', 'added'])('rebalance refuses a full copy as a shard (%s)', async (when) => {
      if (when === 'added') await useAlone()
      await b.query(`${SCHEMA}; ${PRODUCTS}; ${ORDERS}`)
      await using shop = open()
      await expect(shop.rebalance(tables)).rejects.toThrow('whose ids belong to another shard')
      if (when === 'first') await expect(shop.search('select * from orders')).rejects.toThrow('its own copy')
    })

    test('nothing is routed while two databases have equally many, but different rows', async () => {
      await b.query(`${SCHEMA}; ${PRODUCTS}; ${ORDERS}; update orders set customer = customer + 100`)
      await using shop = open()
      await expect(shop.on(1, 'select 1')).rejects.toThrow('had different rows')
    })

    test('an existing database is adopted while another new one has no tables yet', async () => {
      await b.query(`${SCHEMA}; ${PRODUCTS}`)
      await using shop = server.open(dure, { a: a.url, b: b.url, c: (await server.create()).url })
      await expectReachable(shop)
    })

    test('new databases with seeds and migration logs are used at once, and keys may be declared in part', async () => {
      await b.query(`${SCHEMA}; ${PRODUCTS}`)
      await onBoth(`delete from orders; create table kysely_migration (name int); insert into kysely_migration values (1);
        alter table products add added timestamp(6) default current_timestamp(6)`)
      await b.query('insert into kysely_migration values (2)')
      await using shop = open()
      for (const id of IDS) await shop.on(id, `insert into orders values (${id})`)
      expect(await b.query('select * from orders')).not.toEqual([])
      expect(warnings()).toEqual([])
      await expect(shop.search('select x.customer from orders x, orders y')).rejects.toThrow(
        'orders is not declared',
      )
      await shop.rebalance({ orders: 'customer' })
      await expectReachable(shop)
    })

    test('a search of an undeclared table is refused, because it may be a reference table', async () => {
      await b.query(SCHEMA)
      await onBoth('delete from orders; delete from products')
      await using shop = open()
      await shop.on(1, 'select 1')
      await onBoth(PRODUCTS)
      await expect(shop.search('select * from products')).rejects.toThrow('products is not declared')
      await shop.rebalance(tables)
      await expect(shop.search('select * from products')).rejects.toThrow('its own copy')
    })

    test('a search learns of a table that another process has declared', async () => {
      await b.query(`${SCHEMA}; ${PRODUCTS}`)
      await using shop = open()
      await using other = open()
      await shop.rebalance(tables)
      await onBoth('create table notes (customer int)')
      const join = 'select o.customer from orders o left join notes n on n.customer = o.customer'
      await expect(other.search(join)).rejects.toThrow('notes is not declared')
      await shop.rebalance({ ...tables, notes: 'customer' })
      expect(await other.search(join)).toHaveLength(IDS.length)
    })

    test('a search refuses a function or a view that each shard would compute from its own rows', async () => {
      await b.query(`${SCHEMA}; ${PRODUCTS}`)
      const top = 'select * from orders order by customer limit 3'
      await onBoth(`create view best as select * from (${top}) three`)
      if (isPostgres)
        await onBoth(`create function top3() returns setof orders stable language sql as '${top}';
          create function total() returns bigint stable language sql as 'select count(*) from orders';
          create function twice(int) returns int immutable language sql as 'select 2 * $1';
          create view shares as select customer, total() from orders`)
      await using shop = open()
      await shop.rebalance(tables)
      await expect(shop.search('select * from best')).rejects.toThrow('the view best has')
      if (!isPostgres) return
      for (const text of [
        'select * from top3()',
        'select customer, total() from orders',
        'select * from shares',
      ])
        await expect(shop.search(text), text).rejects.toThrow('may read tables')
      expect(await shop.search('select twice(customer), now() from orders')).toHaveLength(IDS.length)
    })

    test('a search checks a view again after it was redefined', async () => {
      await b.query(`${SCHEMA}; ${PRODUCTS}`)
      await onBoth('create view recent as select * from orders')
      await using shop = open()
      await shop.rebalance(tables)
      expect(await shop.search('select * from recent')).toHaveLength(IDS.length)
      await onBoth('create or replace view recent as select * from orders order by customer limit 3')
      const nowMs = performance.now.bind(performance)
      using _later = vi.spyOn(performance, 'now').mockImplementation(() => nowMs() + 10_000)
      await expect(shop.search('select * from recent')).rejects.toThrow('limits or combines rows')
    })

    test('rebalance refuses a changed shard key by which the rows are not placed', async () => {
      await b.query(`${SCHEMA}; ${PRODUCTS}`)
      await onBoth('alter table orders add shelf int default 7')
      await using shop = open()
      await shop.rebalance(tables)
      await expect(shop.rebalance({ ...tables, orders: 'shelf' })).rejects.toThrow('name of its shard key')
    })

    test('rows with cyclic foreign keys move in any order, unless one would lose its parent', async () => {
      await b.query(`${SCHEMA}; ${PRODUCTS}`)
      await onBoth(`create table people (id int primary key, cart int); create table carts (id int primary key);
        insert into people select customer, customer from orders; insert into carts select customer from orders;
        alter table carts add foreign key (id) references people (id) on delete cascade;
        alter table people add foreign key (cart) references carts (id) on delete cascade;
        create table shelves (id int primary key); alter table carts add shelf int, add foreign key (shelf) references shelves (id)`)
      await a.query('insert into shelves values (1); update carts set shelf = 1')
      await b.query('insert into shelves values (2)')
      await using alone = server.open(dure, { a: a.url })
      await alone.on(1, 'select 1')
      await using shop = open()
      const all = { ...tables, shelves: null, carts: 'id', people: 'id' }
      await expect(shop.rebalance(all)).rejects.toThrow('the reference table shelves has different rows')
      await b.query('update shelves set id = 1')
      await shop.rebalance(all)
      expect(await shop.search('select p.id from people p join carts c on c.id = p.id')).toHaveLength(
        IDS.length,
      )
    })

    test('an added shard needs its tables and reference rows only for rebalance', async () => {
      await useAlone()
      await using shop = open()
      await expectReachable(shop)
      await b.query(SCHEMA)
      await using mover = open()
      await expect(mover.rebalance(tables)).rejects.toThrow('products has rows on a, but is empty on b')
      await b.query(PRODUCTS)
      await a.query(PRODUCTS)
      await expect(mover.rebalance(tables)).rejects.toThrow('but fewer on b')
      await b.query(PRODUCTS)
      await mover.rebalance(tables)
      expect(await shop.search('select * from orders')).toHaveLength(IDS.length)
    })

    test('a shard with empty bookkeeping tables, as from a schema-only dump, joins', async () => {
      await useAlone()
      await b.query(`${SCHEMA}; ${PRODUCTS}`)
      await using unrelated = server.open(newDure(), { b: b.url })
      await unrelated.on(1, 'select 1')
      for (const table of ['slot', 'state'])
        await b.query(`delete from dure_shards${isPostgres ? '.' : '_'}${table}`)
      await using shop = open()
      await expectReachable(shop)
      await shop.rebalance(tables)
      await expectReachable(shop)
    })

    test('two addresses of one database are refused', async () => {
      const { host } = new URL(a.url)
      await using door = await TcpDoor.before(host)
      await using shop = open(a.url.replace(host, door.endpoint))
      await expect(shop.on(1, 'select 1')).rejects.toThrow('are the same database')
      await useAlone()
      await expect(shop.rebalance(tables)).rejects.toThrow('are the same database')
    })

    test('a new process uses one shard while another is down, and both when it is back', async () => {
      await b.query(`${SCHEMA}; ${PRODUCTS}`)
      await using first = open()
      await first.rebalance(tables)
      const id = Number((await a.query('select * from orders'))[0]!.customer)
      const { host } = new URL(b.url)
      await using door = await TcpDoor.before(host)
      door.swallowAnswers()
      await using shop = open(b.url.replace(host, door.endpoint))
      await shop.on(id, `update orders set customer = ${id} where customer = ${id}`)
      expect(await shop.on(id, `select 1 from orders where customer = ${id}`)).toHaveLength(1)
      door.answerAgain()
      await expectReachable(shop)
    })

    test('search joins sharded tables along a foreign key', async () => {
      await b.query(`${SCHEMA}; ${PRODUCTS}`)
      for (const each of [a, b]) {
        await each.query(`create table carts (id int primary key, customer int);
          create table items (cart int, customer int, foreign key (cart) references carts (id));
          insert into carts select customer + 1, customer from orders; insert into items select * from carts`)
      }
      await using shop = open()
      await shop.rebalance({ ...tables, carts: 'customer', items: 'customer' })
      const join = 'select id from carts c join items on cart ='
      expect(await shop.search(`${join} c.id`)).toHaveLength(IDS.length)
      for (const text of [
        'select id from carts where id in (select cart from items)',
        'select id from carts where exists (select 1 from items where cart = id)',
        'select x.cart from items x join items y using (cart)',
      ])
        expect(await shop.search(text)).toHaveLength(IDS.length)
      await expect(shop.search(`${join} c.customer`)).rejects.toThrow('items is not joined')
    })

    if (!isPostgres) return
    test('rebalance refuses rows that refer to large objects', async () => {
      await b.query(`${SCHEMA}; ${PRODUCTS}`)
      for (const each of [a, b])
        await each.query("alter table orders add receipt oid default lo_from_bytea(0, 'paid')")
      await using shop = open()
      await expect(shop.rebalance(tables)).rejects.toThrow('orders.receipt may refer to large objects')
      await expectReachable(shop)
    })
  })
}
