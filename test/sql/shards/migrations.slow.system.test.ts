import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import type { Dure } from '../../../src/app/dure.ts'
import {
  type Database,
  dialects,
  idsByShard,
  newDure,
  type ShardServer,
  type Shop,
} from '../shard-servers.ts'

const ORDERS = { orders: 'customer' }
const NOT_OWNED = 'does not own'
const MISPLACED = 'belong to another shard'
const owned = idsByShard('ab')
const [ON_A, ON_B] = [owned.a![1]!, owned.b![1]!]
const IDS = Array.from({ length: 20 }, (_, i) => i + 1)
const UUID_PREFIX = 'abcdef12-3456-4789-8abc-'
const uuidOf = (id: number) => UUID_PREFIX + String(id).padStart(12, '0')

for (const { name, isPostgres, isInstalled, start } of dialects) {
  describe.runIf(isInstalled())(`migrations of shards on ${name}`, { timeout: 120_000 }, () => {
    const cleanup = new AsyncDisposableStack()
    const hasUuid = isPostgres || name === 'MariaDB'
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
    const setUp = async (schema: string, tables: Parameters<Shop['rebalance']>[0] = ORDERS) => {
      await onBoth(schema)
      const shop = open()
      await shop.rebalance(tables)
      return shop
    }
    const retype = (type: string, using = 'customer::text') =>
      onBoth(
        isPostgres
          ? `alter table orders alter customer type ${type} using (${using})::${type}`
          : `alter table orders modify customer ${type}`,
      )
    const THREE_TABLES = ['orders', 'notes', 'products']
      .map((table) => `create table ${table} (customer int)`)
      .join('; ')
    const ALL = { ...ORDERS, notes: 'customer', products: null }

    test('an older list of tables keeps the declarations and checks of newer ones', async () => {
      await using shop = await setUp(THREE_TABLES, ALL)
      await shop.on(ON_A, `insert into notes values (${ON_A})`)
      await using older = open()
      await older.rebalance(ORDERS)
      await expect(a.query(`insert into notes values (${ON_B})`)).rejects.toThrow(NOT_OWNED)
      await expect(older.on(ON_A, 'insert into products values (1)')).rejects.toThrow('reference table')
      expect(await older.search('select customer from notes')).toEqual([{ customer: ON_A }])
      await older.rebalance(ORDERS, { without: ['a'] })
      expect(await b.query('select customer from notes')).toEqual([{ customer: ON_A }])
    })

    test('a dropped table loses its declaration', async () => {
      await using shop = await setUp(THREE_TABLES, ALL)
      await onBoth('drop table notes; drop table products')
      await shop.rebalance(ORDERS, { without: ['a'] })
      await onBoth('create table notes (customer int)')
      await expect(shop.search('select customer from notes')).rejects.toThrow('rebalance')
    })

    test('a table keeps its check when a new store does not know it', async () => {
      await using _ = await setUp(THREE_TABLES, ALL)
      await using shop = server.open(newDure(), { a: a.url, b: b.url })
      await shop.rebalance(ORDERS)
      await expect(a.query(`insert into notes values (${ON_B})`)).rejects.toThrow(NOT_OWNED)
    })

    if (isPostgres)
      test('a shard key changes from text to other types, and back', async () => {
        await using shop = await setUp('create table orders (customer text)')
        for (const type of ['uuid', 'varchar(36)', 'text', 'bigint', 'text', 'int']) await retype(type)
        await expect(a.query(`insert into orders values (${ON_B})`)).rejects.toThrow(NOT_OWNED)
        await shop.on(ON_A, `insert into orders values (${ON_A})`)
      })

    test('a new type of the shard key is followed by a scan', async () => {
      await using shop = await setUp(`create table orders (customer ${isPostgres ? 'int' : 'varchar(9)'})`)
      const spelled = (id: number) => (isPostgres ? id : `00${id}`)
      for (const id of IDS) await shop.on(spelled(id), `insert into orders values ('${spelled(id)}')`)
      await retype(isPostgres ? 'uuid' : 'int', `'${UUID_PREFIX}' || lpad(customer::text, 12, '0')`)
      for (const _ of ['first call', 'second call'])
        await expect(shop.rebalance(ORDERS)).rejects.toThrow(MISPLACED)
      await shop.rebalance(ORDERS, { misplaced: 'move' })
      for (const id of isPostgres ? IDS.map(uuidOf) : IDS)
        expect(await shop.on(id, `select 1 from orders where customer = '${id}'`)).toHaveLength(1)
    })

    if (hasUuid)
      test('a misplaced row with a duplicate id can be renumbered, and then moved', async () => {
        const schema = isPostgres
          ? 'create table orders (id serial primary key, customer int)'
          : 'create sequence ids; create table orders (id int primary key default nextval(ids), customer int)'
        await onBoth(schema)
        await using shop = open()
        await shop.on(ON_A, `insert into orders (customer) values (${ON_A})`)
        await b.query(`insert into orders (customer) values (${ON_A})`)
        await expect(shop.rebalance(ORDERS, { misplaced: 'move' })).rejects.toThrow('store the same id')
        await b.query('update orders set id = default')
        await shop.rebalance(ORDERS, { misplaced: 'move' })
        expect(await shop.on(ON_A, 'select id from orders')).toHaveLength(2)
      })

    test('on(id) refuses an integer that the database prints differently', async () => {
      await using shop = await setUp('create table orders (customer bigint)')
      await using other = open()
      for (const id of ['007', '+7', ' 7', '7.0', '-0'])
        for (const text of ['select * from orders', 'delete from orders'])
          await expect(other.on(id, text)).rejects.toThrow('without leading zeros')
      for (const id of [7, '7', -7, 0, 'any']) await other.on(id, 'select * from orders')
      await retype('varchar(9)')
      await shop.rebalance(ORDERS)
      await other.on('007', "insert into orders values ('007')")
    })

    if (hasUuid)
      test('on(id) refuses a uuid that the database prints differently', async () => {
        await using shop = await setUp('create table orders (customer uuid)')
        for (const id of IDS.map(uuidOf)) {
          for (const spelled of [id.toUpperCase(), id.replaceAll('-', ''), `{${id}}`])
            await expect(shop.on(spelled, 'select * from orders')).rejects.toThrow('in lower case')
          await shop.on(id, `insert into orders values ('${id}')`)
        }
      })

    test('a text key holds ids in any spelling', async () => {
      await using shop = await setUp(
        `create table orders (customer varchar(36)); create table users (id ${hasUuid ? 'uuid' : 'int'})`,
        { ...ORDERS, users: 'id' },
      )
      for (const id of [uuidOf(1).toUpperCase(), '007']) {
        await shop.on(id, `insert into orders values ('${id}')`)
        expect(await shop.on(id, `select 1 from orders where customer = '${id}'`)).toHaveLength(1)
      }
    })

    if (isPostgres)
      test('a second role is told what to grant, and that is enough', async () => {
        await using _ = await setUp('create table orders (customer int)')
        await server.administer("create role second login password 'secret'")
        await onBoth('grant all on orders to second')
        const asSecond = ({ url }: Database) =>
          Object.assign(new URL(url), { username: 'second', password: 'secret' }).href
        await using shop = server.open(dure, { a: asSecond(a), b: asSecond(b) })
        const message = await shop.on(ON_A, 'select 1').then(String, (error: Error) => error.message)
        expect(message).toContain('permission denied for schema dure_shards')
        for (const [, grant] of message.matchAll(/"(grant .*?)"/g))
          await onBoth(grant!.replaceAll('ROLE', 'second'))
        await shop.on(ON_A, `insert into orders values (${ON_A})`)
        expect(await shop.search('select customer from orders')).toEqual([{ customer: ON_A }])
      })
  })
}
