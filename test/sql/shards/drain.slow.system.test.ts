import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { Dure } from '../../../src/app/dure.ts'
import { text } from '../../../src/foundation/bytes.ts'
import { ReferenceModel } from '../../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../src/ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../../src/runtime/node/node-time.ts'
import { firstMap, type ShardMap, ShardMaps, slotOf } from '../../../src/sql/shards/shard-map.ts'
import type { ShardTables } from '../../../src/sql/shards/shard-options.ts'
import { dialects, type ShardServer } from '../shard-servers.ts'

const ORDERS = { o: 'c' }
const MOVE = { misplaced: 'move' } as const
const EMPTY_A = { without: ['a'] }
const { slots: owners } = firstMap(['a', 'b'])
const idsOf = (shard: string, length = 40) =>
  Array.from({ length }, (_, id) => id).filter((id) => owners[slotOf(String(id))] === shard)
const [OF_A, OF_B] = [idsOf('a'), idsOf('b')]
const valuesOf = (ids: readonly number[], n = 0) => ids.map((id) => `('${id}', ${id + n})`).join()

describe.each(dialects)(
  'misplaced rows and drains on $name',
  { timeout: 180_000 },
  ({ isInstalled, isPostgres, start }) => {
    if (!isInstalled()) return void test.skip('needs the server')
    const cleanup = new AsyncDisposableStack()
    let server: ShardServer
    beforeAll(async () => {
      server = await start(cleanup)
    }, 180_000)
    afterAll(() => cleanup.disposeAsync(), 60_000)

    /**
     * Two empty shards as Dure 0.8.0 leaves them: the shard keys are declared, and no write is checked. `hooks.onMap`
     * runs before each write of the shard map.
     */
    async function setUp(schema = 'create table o (c int, n int)', tables: ShardTables = ORDERS) {
      const [a, b] = [await server.create(), await server.create()]
      for (const database of [a, b]) await database.query(schema)
      const { clock, timer } = nodeTime
      const store = new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer }))
      const maps = new ShardMaps(store, 'default', ['a', 'b'])
      await maps.replace(undefined, { ...firstMap(['a', 'b']), tables })
      const hooks = { onMap: async (_: ShardMap): Promise<unknown> => undefined }
      const put = store.put.bind(store)
      store.put = async (key, value, options) => {
        if (text(key).startsWith('+shards')) await hooks.onMap(JSON.parse(text(value)))
        return put(key, value, options)
      }
      const dure = new Dure(store, nodeTime, { logger: { info() {}, warn() {}, error() {} } })
      const shop = server.open(dure, { a: a.url, b: b.url })
      const counts = (table = 'o') =>
        Promise.all(
          [a, b].map(async (each) => Number((await each.query(`select count(*) as n from ${table}`))[0]!.n)),
        )
      const expectFound = async (ids: readonly number[], count: number) => {
        for (const id of ids)
          expect(await shop.on(id, `select n from o where c = '${id}'`)).toHaveLength(count)
      }
      return {
        a,
        b,
        dure,
        shop,
        maps,
        hooks,
        counts,
        expectFound,
        [Symbol.asyncDispose]: () => shop[Symbol.asyncDispose](),
      }
    }

    test('a drain is refused before anything moves while the shard has rows with a null key', async () => {
      await using setup = await setUp()
      const { a, shop, counts } = setup
      await a.query(`insert into o values ${valuesOf(OF_A)}, (null, 1), (null, 2)`)
      await expect(shop.rebalance(ORDERS, EMPTY_A)).rejects.toThrow(
        /a can't be emptied.*2 in o whose c is null/,
      )
      expect(await counts()).toEqual([OF_A.length + 2, 0])
      await a.query('delete from o where c is null')
      await shop.rebalance(ORDERS, EMPTY_A)
      expect(await counts()).toEqual([0, OF_A.length])
    })

    test.each([
      ['null', 'whose c is null'],
      [OF_B[0], 'belong to another shard'],
    ])('a drain fails if a row with the key %s is written past the checks meanwhile', async (key, reason) => {
      await using setup = await setUp()
      const { a, shop, hooks } = setup
      await a.query(isPostgres ? "set dure.moving = 'on'" : 'set @dure_moving = 1')
      hooks.onMap = async ({ move }) => move && a.query(`insert into o values (${key}, 1)`)
      await expect(shop.rebalance(ORDERS, EMPTY_A)).rejects.toThrow(reason)
      await expect(shop.rebalance(ORDERS, EMPTY_A)).rejects.toThrow(reason)
    })

    test('a drain is refused if it would lose the rows of a reference table or an undeclared one', async () => {
      const tables = { ...ORDERS, p: null }
      await using setup = await setUp('create table o (c int, n int); create table p (n int)', tables)
      const { a, b, shop } = setup
      await a.query('insert into p values (1)')
      await expect(shop.rebalance(tables, EMPTY_A)).rejects.toThrow('p has rows on a, but is empty on b')
      await b.query('insert into p values (1)')
      await shop.rebalance(tables, EMPTY_A)
      await a.query('create table q (n int)')
      await expect(shop.rebalance(tables, EMPTY_A)).rejects.toThrow('does not name the shard key column of q')
    })

    test('an unknown name in without is refused, but not that of a shard that was drained and removed', async () => {
      await using setup = await setUp()
      const { b, dure, shop } = setup
      for (const name of ['A', 'constructor'])
        await expect(shop.rebalance(ORDERS, { without: [name] })).rejects.toThrow('but the shards are a, b')
      await expect(shop.rebalance(ORDERS, { misplaced: 'drop' as 'move' })).rejects.toThrow("pass 'move'")
      await shop.rebalance(ORDERS, EMPTY_A)
      await using remaining = server.open(dure, { b: b.url })
      await remaining.rebalance(ORDERS, EMPTY_A)
    })

    test.each(['int', 'varchar(9)'])('misplaced rows with %s keys are named, and move home', async (type) => {
      await using setup = await setUp(`create table o (c ${type}, n int primary key)`)
      const { a, b, shop, maps, counts, expectFound } = setup
      await a.query(`insert into o values ${valuesOf(OF_A)}, ${valuesOf(OF_B, 100)}, ${valuesOf(OF_B, 200)}`)
      await b.query(`insert into o values ${valuesOf(OF_B)}, ${valuesOf([OF_A[0]!], 100)}`)
      const before = await counts()
      const named = `o on a has rows whose ids belong to another shard: ${2 * OF_B.length}, such as those of "\\d+", "\\d+", "\\d+"\n- o on b .*: 1, such as those of "${OF_A[0]}"\n.*misplaced: 'move'`
      for (const options of [{}, EMPTY_A])
        await expect(shop.rebalance(ORDERS, options)).rejects.toThrow(new RegExp(named))
      expect(await counts()).toEqual(before)
      await expectFound(OF_B, 1)

      await shop.rebalance(ORDERS, MOVE)
      expect(await counts()).toEqual([OF_A.length + 1, 3 * OF_B.length])
      await expectFound(OF_B, 3)
      expect((await maps.read())!.map.slots).toEqual(owners)
    })

    test('a drain takes misplaced rows along, with their foreign keys', async () => {
      const tables = { ...ORDERS, item: 'c' }
      await using setup = await setUp(
        'create table o (c int, n int primary key); create table item (c int, n int, foreign key (n) references o (n) on delete cascade)',
        tables,
      )
      const { a, shop, counts } = setup
      await a.query(`insert into o values ${valuesOf([...OF_A, ...OF_B])}; insert into item select * from o`)
      await shop.rebalance(tables, { ...EMPTY_A, ...MOVE })
      expect([await counts(), await counts('item')]).toEqual([
        [0, 40],
        [0, 40],
      ])
    })

    test('a misplaced row whose key collides, or to which a row that stays refers, is refused and kept', async () => {
      await using setup = await setUp(
        'create table o (c int, n int primary key, up int, foreign key (up) references o (n) on delete cascade)',
      )
      const { a, b, shop, counts } = setup
      await a.query(`insert into o values (${OF_B[0]}, 1, null), (${OF_A[0]}, 2, 1)`)
      await b.query(`insert into o values (${OF_B[0]}, 1, null)`)
      await expect(shop.rebalance(ORDERS, MOVE)).rejects.toThrow('rejects rows of o')
      expect(await counts()).toEqual([2, 1])
      await b.query('update o set n = 3')
      await expect(shop.rebalance(ORDERS, MOVE)).rejects.toThrow('would stay on a')
      expect(await shop.on(OF_B[0]!, `select n from o where c = ${OF_B[0]}`)).toHaveLength(2)
      await a.query('update o set up = null where n = 2')
      await shop.rebalance(ORDERS)
      expect(await counts()).toEqual([1, 2])
    })

    test('an interruption at any write of the map loses and duplicates no misplaced row', async () => {
      for (let [step, isDone] = [1, false]; !isDone; step++) {
        await using setup = await setUp()
        const { a, b, shop, hooks, counts, expectFound } = setup
        await a.query(`insert into o values ${valuesOf([...OF_A, ...OF_B])}`)
        await b.query(`insert into o values ${valuesOf(OF_B)}`)
        let writes = 0
        hooks.onMap = async () => ++writes >= step && Promise.reject(new Error('interrupted'))
        isDone = await shop.rebalance(ORDERS, MOVE).then(
          () => true,
          (error) => (error.message === 'interrupted' ? false : Promise.reject(error)),
        )
        hooks.onMap = async () => {}
        await shop.rebalance(ORDERS, MOVE)
        expect(await counts()).toEqual([OF_A.length, 2 * OF_B.length])
        await expectFound(OF_B, 2)
      }
    })

    test('many misplaced rows move in parts, so that few rows are away from their owner at a time', async () => {
      await using setup = await setUp()
      const { a, b, shop, hooks, counts } = setup
      const ids = idsOf('b', 70_000)
      await b.query(`insert into o values ${valuesOf(ids)}`)
      await a.query(`insert into o values ${valuesOf(ids.slice(0, 2_000))}`)
      let fewest = ids.length
      hooks.onMap = async () => (fewest = Math.min(fewest, (await counts())[1]!))
      await shop.rebalance(ORDERS, MOVE)
      expect(await counts()).toEqual([0, ids.length + 2_000])
      expect(fewest).toBeGreaterThan(ids.length / 2)
    })

    test('the rows of a former reference table do not move, because they are copies', async () => {
      await using setup = await setUp(undefined, { o: null })
      const { a, b, shop, counts } = setup
      for (const each of [a, b]) await each.query(`insert into o values ${valuesOf(OF_B)}`)
      await expect(shop.rebalance(ORDERS, MOVE)).rejects.toThrow('may be copies')
      expect(await counts()).toEqual([OF_B.length, OF_B.length])
    })

    test('after a clean scan, only a drain and the option scan again', async () => {
      await using setup = await setUp()
      const { a, shop, counts } = setup
      await shop.rebalance(ORDERS)
      await a.query(isPostgres ? "set dure.moving = 'on'" : 'set @dure_moving = 1')
      await a.query(`insert into o values ${valuesOf(OF_B)}`)
      await shop.rebalance(ORDERS)
      await expect(shop.rebalance(ORDERS, EMPTY_A)).rejects.toThrow('belong to another shard')
      await shop.rebalance(ORDERS, MOVE)
      expect(await counts()).toEqual([0, OF_B.length])
    })
  },
)
