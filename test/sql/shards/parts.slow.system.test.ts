import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { Dure } from '../../../src/app/dure.ts'
import { text } from '../../../src/foundation/bytes.ts'
import type { LogFields } from '../../../src/foundation/logger.ts'
import { ReferenceModel } from '../../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../src/ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../../src/runtime/node/node-time.ts'
import { firstMap, type ShardMap, slotOf } from '../../../src/sql/shards/shard-map.ts'
import { dialects, type ShardServer } from '../shard-servers.ts'

/** Enough for three parts. */
const ROWS = 30_000
const EMPTY_A = { without: ['a'] }
const idsIn = (slots: readonly number[], from: number) =>
  Array.from({ length: 100 }, (_, i) => from + i).filter((id) => slots.includes(slotOf(String(id))))

describe.each(dialects)(
  'moves in parts on $name',
  { timeout: 180_000 },
  ({ isInstalled, isPostgres, start }) => {
    if (!isInstalled()) return void test.skip('needs the server')
    const cleanup = new AsyncDisposableStack()
    let server: ShardServer
    beforeAll(async () => {
      server = await start(cleanup)
    }, 180_000)
    afterAll(() => cleanup.disposeAsync(), 60_000)

    const numbers = (count: number) =>
      isPostgres
        ? `generate_series(1, ${count}) numbers (n)`
        : `json_table('[${Array(count).fill(0)}]', '$[*]' columns (n for ordinality)) numbers`

    /** Shard a starts with all rows. `hooks.onMap` runs before each write of the shard map. */
    async function setUp(schema: string, fill: string) {
      const [a, b] = [await server.create(), await server.create()]
      for (const database of [a, b]) await database.query(schema)
      await a.query(fill)
      const { clock, timer } = nodeTime
      const store = new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer }))
      const hooks = { onMap: async (_: ShardMap): Promise<unknown> => undefined }
      const put = store.put.bind(store)
      store.put = async (key, value, options) => {
        if (text(key).startsWith('+shards')) await hooks.onMap(JSON.parse(text(value)))
        return put(key, value, options)
      }
      const entries: LogFields[] = []
      const log = (fields: LogFields) => void entries.push(fields)
      const dure = new Dure(store, nodeTime, { logger: { info: log, warn: log, error: log } })
      const shop = cleanup.use(server.open(dure, { a: a.url, b: b.url }))
      const logged = (event: string) => entries.filter((entry) => entry.event === event)
      const counts = (rows = 'o') =>
        Promise.all(
          [a, b].map(async (each) => Number((await each.query(`select count(*) as n from ${rows}`))[0]!.n)),
        )
      return { a, b, shop, hooks, logged, counts }
    }

    test.each(['int', 'varchar(9)'])(
      'rows that are inserted before a part move with it, by %s keys',
      async (type) => {
        const { shop, hooks, logged, counts } = await setUp(
          `create table o (c ${type}, n int, primary key (c, n))`,
          `insert into o select floor(n / 3), n from ${numbers(ROWS)}`,
        )
        let inserted = 0
        hooks.onMap = async ({ move }) => {
          for (const id of idsIn(move?.slots ?? [], ROWS))
            await shop.on(id, `insert into o values ('${id}', ${inserted++})`)
          const found = move && (await shop.search('select count(*) as n from o', { combine: { n: 'sum' } }))
          if (found) expect(Number(found[0]!.n)).toBe(ROWS + inserted)
        }
        await shop.rebalance({ o: 'c' }, EMPTY_A)
        expect(await counts()).toEqual([0, ROWS + 100])
        expect(logged('shard-rows-moved')).toMatchObject(
          [342, 683, 1024].map((movedSlots) => ({ from: 'a', to: 'b', movedSlots, totalSlots: 1024 })),
        )
      },
    )

    test('after an interruption between parts, every row is reachable and a second call finishes', async () => {
      const { b, shop, hooks, counts } = await setUp(
        'create table o (c int primary key)',
        `insert into o select n from ${numbers(ROWS)}`,
      )
      hooks.onMap = async ({ move, version }) =>
        move && version > 1 && Promise.reject(new Error('interrupted'))
      await expect(shop.rebalance({ o: 'c' })).rejects.toThrow('interrupted')
      expect((await counts())[1]).toBeGreaterThan(0)
      for (let c = 1; c <= 30; c++)
        expect(await shop.on(c, `select c from o where c = ${c}`)).toEqual([{ c }])
      let last: ShardMap | undefined
      hooks.onMap = async (map) => (last = map)
      await shop.rebalance({ o: 'c' })
      expect(last!.slots).toEqual(firstMap(['a', 'b']).slots)
      const ids = Array.from({ length: ROWS }, (_, i) => i + 1)
      expect((await b.query('select c from o order by c')).map(({ c }) => c)).toEqual(
        ids.filter((c) => last!.slots[slotOf(String(c))] === 'b'),
      )
    })

    test('rows that refer to those of other slots move together', async () => {
      const { shop, logged, counts } = await setUp(
        'create table o (c int primary key, boss int, foreign key (boss) references o (c))',
        `insert into o select n, nullif(1, n) from ${numbers(ROWS)} order by n`,
      )
      await shop.rebalance({ o: 'c' }, EMPTY_A)
      expect(await counts()).toEqual([0, ROWS])
      expect(logged('shard-move-undivided')).toHaveLength(1)
    })

    test('if a later part is rejected, the earlier ones return', async () => {
      const { b, shop, logged, counts } = await setUp(
        'create table o (c int primary key)',
        `insert into o select n from ${numbers(ROWS)}`,
      )
      const [second] = idsIn(
        Array.from({ length: 341 }, (_, i) => 3 * i + 1),
        1,
      )
      await b.query(`alter table o add check (c <> ${second})`)
      await expect(shop.rebalance({ o: 'c' }, EMPTY_A)).rejects.toThrow('b rejects rows of o')
      expect(await counts()).toEqual([ROWS, 0])
      expect(logged('shard-rows-moved').map(({ movedSlots }) => movedSlots)).toEqual([342, 0])
    })

    test('ids that are generated between parts do not collide', async () => {
      // Both shards are on one server, which has one `auto_increment_offset`.
      const key = isPostgres ? 'id' : 'id, c'
      const { shop, hooks, logged, counts } = await setUp(
        `create table o (id ${isPostgres ? 'serial' : 'int auto_increment'}, c int, primary key (${key}))`,
        `insert into o (c) select n from ${numbers(ROWS)}`,
      )
      let inserted = 0
      hooks.onMap = async ({ move }) => {
        if (move !== undefined)
          for (let c = 0; c < 30; c++, inserted++) await shop.on(c, `insert into o (c) values (${c})`)
      }
      await shop.rebalance({ o: 'c' }, EMPTY_A)
      expect(await counts()).toEqual([0, ROWS + inserted])
      expect(logged('shard-rows-moved')).toHaveLength(3)
    })

    test('the next part waits for a statement that the last one overlapped', async () => {
      const { a, shop, hooks } = await setUp(
        'create table o (c int primary key)',
        `insert into o select n from ${numbers(20_000)}`,
      )
      const sleeping = isPostgres
        ? "select 1 from pg_stat_activity where state = 'active' and query like 'select pg_sleep%'"
        : "select 1 from information_schema.processlist where info like 'select sleep%'"
      const observer = await server.create()
      let slow: Promise<unknown> | undefined
      let hasEnded = false
      const seen: number[] = []
      hooks.onMap = async ({ move, version }) => {
        if (version !== 2) return
        if (move !== undefined) return void seen.push((await observer.query(sleeping)).length)
        slow = a.query(`select ${isPostgres ? 'pg_sleep' : 'sleep'}(1)`).finally(() => (hasEnded = true))
        while (!hasEnded && (await observer.query(sleeping)).length === 0);
      }
      await shop.rebalance({ o: 'c' })
      await slow
      expect(seen).toEqual([0])
    })

    if (!isPostgres)
      test('the empty error value of an enum moves, and differs from an empty member', async () => {
        const { b, shop } = await setUp(
          "create table o (c int primary key, size enum('0', '', 'large'))",
          "insert ignore into o values (1, 'huge'), (2, ''), (3, 'large'), (4, null)",
        )
        await shop.rebalance({ o: 'c' }, EMPTY_A)
        expect((await b.query('select size + 0 as n from o order by c')).map(({ n }) => n)).toEqual([
          0,
          2,
          3,
          null,
        ])
      })
  },
)
