import { afterAll, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest'
import type { Dure } from '../../../src/app/dure.ts'
import { TcpDoor } from '../tcp-door.ts'
import { type Database, dialects, newDure, type ShardServer, type Shop } from './shard-servers.ts'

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
    beforeAll(async () => {
      server = await start(cleanup)
    }, 180_000)
    afterAll(() => cleanup.disposeAsync(), 60_000)
    beforeEach(async () => {
      dure = newDure()
      a = await server.create()
      b = await server.create()
      await a.query(`${SCHEMA}; ${PRODUCTS}; ${ORDERS}`)
    }, 60_000)
    const open = (url = b.url) => server.open(dure, { b: url, a: a.url })
    const useAlone = async () => {
      await using alone = server.open(dure, { a: a.url })
      await alone.rebalance(tables)
    }

    test('the rows of an existing database are found before and after rebalance', async () => {
      await b.query(`${SCHEMA}; ${PRODUCTS}`)
      const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() }
      dure = newDure({ logger })
      await using shop = open()
      await expectReachable(shop)
      await shop.search('select * from orders join products on true')
      expect(JSON.stringify(logger.warn.mock.calls)).toContain('shard-keys-unknown')
      await shop.rebalance(tables)
      await expectReachable(shop)
      expect(await b.query('select * from orders')).not.toEqual([])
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
    })

    test('an added shard needs its tables and reference rows only for rebalance', async () => {
      await useAlone()
      await using shop = open()
      await expectReachable(shop)
      await b.query(SCHEMA)
      await using mover = open()
      await expect(mover.rebalance(tables)).rejects.toThrow('products has rows on a, but is empty on b')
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
