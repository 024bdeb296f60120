import pg from 'pg'
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import { Dure } from '../../../src/app/dure.ts'
import { ReferenceModel } from '../../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../src/ports/key-value/reference/reference-store.ts'
import { type TestPostgres, testPostgres } from '../../../src/proof/clusters/postgres/test-postgres.ts'
import { nodeTime } from '../../../src/runtime/node/node-time.ts'
import type { ShardedDatabase } from '../../../src/sql/dialects/postgres/shards/sharded-database.ts'
import { ShardMaps } from '../../../src/sql/shards/shard-map.ts'
import { ask } from '../../support/servers/ask.ts'
import { requirePostgres } from '../../support/servers/postgres-server.ts'

const { clock, timer } = nodeTime
const IDS = Array.from({ length: 20 }, (_, i) => i + 1)
const EMPTY_A = { without: ['a'] }
const newStore = () => new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer }))

/** pg, with a hook before each statement of a move. It may throw, as a lost connection does. */
function watched(before: (text: string) => unknown): object {
  class Client extends pg.Client {
    override query(...given: unknown[]): never {
      const send = () => Reflect.apply(super.query, this, given)
      const { text, types } = given[0] as pg.QueryConfig
      if (types === undefined) return send() as never
      return (async () => before(text))().then(send) as never
    }
  }
  return Object.create(pg, { Client: { value: Client } })
}

describe.runIf(requirePostgres())('moves between PostgreSQL shards', { timeout: 180_000 }, () => {
  let servers: TestPostgres
  let store: ReferenceStore
  let round = 0
  beforeAll(async () => {
    servers = await testPostgres({ replicas: 0 })
    await ask(servers.urls[0]!, 'create role tenant login')
  }, 60_000)
  afterAll(() => servers.close())
  beforeEach(async () => {
    round++
    store = newStore()
    for (const name of 'ab') await ask(servers.urls[0]!, `create database ${name}${round}`)
  })

  const urlOf = (name: string) => servers.urls[0]!.replace(/\/postgres$/, `/${name}${round}`)
  const open = (more: object = {}, on = store, names = 'ab'): ShardedDatabase =>
    new Dure(on).databases({
      shards: Object.fromEntries([...names].map((name) => [name, urlOf(name)])),
      ...more,
    })
  const onBoth = (text: string) => Promise.all([...'ab'].map((name) => ask(urlOf(name), text)))
  const counts = async (rows: string) =>
    (await onBoth(`select count(*)::int from ${rows}`)).map(([row]) => row!.count as number)
  const fill = async (shop: ShardedDatabase, text = 'insert into o (c) values ($C)') => {
    for (const id of IDS) await shop.on(id).pool.query(text.replaceAll('$C', String(id)))
  }
  const expectReachable = async (shop: ShardedDatabase) => {
    // A search needs the declaration, which a refused rebalance does not store and a new store lacks.
    const found: { c: number }[] = []
    await shop.each(async ({ primary }) => found.push(...(await primary.query('select c from o')).rows))
    expect(found.sort((one, other) => one.c - other.c)).toEqual(IDS.map((c) => ({ c })))
    for (const c of IDS)
      expect((await shop.on(c).pool.query('select c from o where c = $1', [c])).rows).toEqual([{ c }])
  }
  /** Fails before the target's last commit, and at every statement after it. */
  const strand = async () => {
    let commits = Number.NEGATIVE_INFINITY
    const lose = (text: string) => {
      if (text.startsWith('delete from dure_shards.slot')) commits = 0
      if (text === 'commit') commits++
      if (commits >= 3) throw new Error('lost')
    }
    await using dying = open({ pg: watched(lose) })
    await expect(dying.rebalance({ o: 'c' }, EMPTY_A)).rejects.toThrow('lost')
    expect((await counts('o'))[0]).toBe(0)
  }

  test('an unsupported schema is refused with its table and remedy before anything moves', async () => {
    await onBoth(`create table o (c int primary key);
      create function nothing() returns trigger language plpgsql as 'begin return null; end'`)
    await using shop = open()
    await fill(shop)
    const before = await counts('o')
    const refused = [
      ['create table x (c int references o on delete cascade)', null, /x does not move.*shard x/],
      ['create table x () inherits (o)', 'c', /x inherits from o.*no inherit/],
      ['create table x (d int)', 'c', /x has no column c/],
      ['create table x (c numeric(10, 2))', 'c', /id c of x is numeric.*use an integer/],
      [
        'create table x (c int); create trigger soft before delete on x for each row execute function nothing()',
        'c',
        /trigger soft on x.*disable it/,
      ],
      [
        `create table x (c int) partition by list (c); create table x1 partition of x default;
        create trigger copy after insert on x1 for each row execute function nothing()`,
        'c',
        /trigger copy on x1/,
      ],
      ['create table x (c int); create rule r as on insert to x do instead nothing', 'c', /rule r on x/],
    ] as const
    for (const [text, x, reason] of refused) {
      await onBoth(text)
      await expect.soft(shop.rebalance({ o: 'c', x }, EMPTY_A), text).rejects.toThrow(reason)
      await onBoth('drop table x')
    }
    await ask(urlOf('b'), 'alter table o alter c type numeric')
    await expect(shop.rebalance({ o: 'c' }, EMPTY_A)).rejects.toThrow('o has different columns')
    await onBoth(`alter table o enable row level security; grant all on o to tenant;
      grant usage on schema dure_shards to tenant; grant all on all tables in schema dure_shards to tenant`)
    await using tenant = open({ pool: { options: '-c role=tenant' } })
    await expect(tenant.rebalance({ o: 'c' }, EMPTY_A)).rejects.toThrow(/security on o.*BYPASSRLS/)
    expect(await counts('o')).toEqual(before)
  })

  test('values arrive unchanged whatever the settings and encodings of the databases are', async () => {
    await ask(servers.urls[0]!, `drop database a${round}`)
    await ask(servers.urls[0]!, `create database a${round} encoding 'LATIN1' locale 'C' template template0`)
    const settings = ["datestyle = 'SQL, DMY'", 'intervalstyle = sql_standard', "timezone = 'Asia/Kolkata'"]
    for (const setting of [...settings, 'extra_float_digits = -5', 'bytea_output = escape'])
      await ask(urlOf('a'), `alter database a${round} set ${setting}`)
    await ask(urlOf('b'), `alter database b${round} set array_nulls = off`)
    await onBoth(`create table o (c int, n int generated always as identity, twice int generated always as (c * 2) stored,
        moved date, at timestamptz, span interval, f float8, bytes bytea, word text, list text[], primary key (c)) partition by hash (c);
      create table o0 partition of o for values with (modulus 2, remainder 0);
      create table o1 partition of o for values with (modulus 2, remainder 1);
      create table item (c int references o on delete cascade, note text)`)
    await using shop = open()
    await fill(
      shop,
      `insert into o values ($C, default, default, '2026-03-04', '2026-03-04 05:06Z', interval '-1 day' - interval '2 hours', 0.1::float8 + 0.2, '\\x00ff', 'ä "(,', array[null]);
      insert into item select $C, repeat('x', 2000) from generate_series(1, 200)`,
    )
    await shop.rebalance({ item: 'c', o: 'c' }, EMPTY_A)
    expect(
      await counts(`o where twice = c * 2 and n < 20 and moved = '2026-03-04' and at = '2026-03-04 05:06Z' and span = interval '-26 hours'
        and f = 0.1::float8 + 0.2 and bytes = '\\x00ff' and word = 'ä "(,' and list[1] is null`),
    ).toEqual([0, 20])
    expect(await counts('item')).toEqual([0, 4000])
  })

  test('a cascade never deletes a row that stays', async () => {
    await onBoth(
      'create table o (c int primary key); create table item (o int references o on delete cascade, c int)',
    )
    await using single = open({}, store, 'a')
    await fill(single, 'insert into o values ($C); insert into item values ($C, null)')
    await using shop = open()
    await expect(shop.rebalance({ o: 'c', item: 'c' })).rejects.toThrow('rows of item would stay on a')
    expect(await counts('item')).toEqual(await counts('o'))
    await expectReachable(shop)
  })

  test('a trigger may exempt moves, and the checksums notice one that only claims to', async () => {
    const define = (body: string) =>
      onBoth(
        `create or replace function f() returns trigger language plpgsql as $$ begin /* dure.moving */ ${body}; end $$`,
      )
    await onBoth('create table o (c int, n int default 0)')
    await using shop = open()
    await fill(shop)
    await define('return new')
    await onBoth('create trigger t before insert or delete on o for each row execute function f()')
    for (const [body, reason] of [
      ["if tg_op = 'DELETE' then return old; end if; new.n = 1; return new", 'their checksum differs'],
      ['return old', 'the table gained 0'],
      ['return new', 'differ from those that were copied'],
    ]) {
      await define(body!)
      await expect(shop.rebalance({ o: 'c' }, EMPTY_A)).rejects.toThrow(reason)
      await expectReachable(shop)
    }
    await onBoth(`create or replace trigger t before insert or delete on o for each row
      when (current_setting('dure.moving', true) is distinct from 'on') execute function f()`)
    await shop.rebalance({ o: 'c' }, EMPTY_A)
    expect(await counts('o where n = 0')).toEqual([0, 20])
  })

  test.each(['', 'deferrable initially deferred'])(
    'a key collision leaves the rows in place %s',
    async (how) => {
      await onBoth(`create table o (id int primary key ${how}, c int)`)
      await using shop = open()
      await fill(shop, 'insert into o select count(*), $C from o')
      await expect(shop.rebalance({ o: 'c' }, EMPTY_A)).rejects.toThrow(/b rejects rows of o: duplicate key/)
      await expectReachable(shop)
      await shop.rebalance({ o: 'c' })
      await onBoth('update o set id = c + 100')
      await shop.rebalance({ o: 'c' }, EMPTY_A)
      expect(await counts('o')).toEqual([0, 20])
    },
  )

  test('after a crash before any statement of a move, both a retry and an undo work', async () => {
    await onBoth('create table o (c int primary key)')
    await using shop = open()
    await fill(shop)
    const spread = await counts('o')
    let left = 0
    // Only a commit changes what a crash leaves behind.
    const die = (text: string) => {
      if (/^(commit|begin)/.test(text)) left--
      if (left < 0) throw new Error('lost')
    }
    await using dying = open({ pg: watched(die) })
    for (let step = 0, isDone = false; !isDone; step++) {
      for (const isUndo of [true, false]) {
        left = step
        isDone = await dying.rebalance({ o: 'c' }, EMPTY_A).then(
          () => true,
          (error) => (error.message === 'lost' ? false : Promise.reject(error)),
        )
        await shop.rebalance({ o: 'c' }, isUndo ? {} : EMPTY_A)
        expect(await counts('o')).toEqual(isUndo ? spread : [0, 20])
        expect(await counts('dure_shards.staged where place > 0')).toEqual([0, 0])
        await shop.rebalance({ o: 'c' })
      }
    }
    await expectReachable(shop)
  })

  test('after a crash before any statement, each misplaced row reaches its owner once', async () => {
    await onBoth('create table o (c int)')
    await using shop = open()
    await fill(shop)
    const spread = await counts('o')
    let left = 0
    const die = (text: string) => {
      if (/^(commit|begin)/.test(text)) left--
      if (left < 0) throw new Error('lost')
    }
    await using dying = open({ pg: watched(die) })
    for (let step = 0, isDone = false; !isDone; step++) {
      const ids = await ask(urlOf('b'), 'delete from o where c % 2 = 0 returning c')
      await ask(urlOf('a'), `set dure.moving = 'on'; insert into o values ${ids.map(({ c }) => `(${c})`)}`)
      left = step
      isDone = await dying.rebalance({ o: 'c' }, { misplaced: 'move' }).then(
        () => true,
        (error) => (error.message === 'lost' ? false : Promise.reject(error)),
      )
      await shop.rebalance({ o: 'c' }, { misplaced: 'move' })
      expect(await counts('o')).toEqual(spread)
    }
    await expectReachable(shop)
  })

  test('staged rows go to the target if the source rejects them, also with a new store', async () => {
    await onBoth('create table o (c int)')
    await using shop = open()
    await fill(shop)
    await strand()
    await onBoth('alter table o add constraint never check (false) not valid')
    await using other = open({}, newStore())
    await expect(other.rebalance({ o: 'c' }, EMPTY_A)).rejects.toThrow('neither shard accepts them')
    await ask(urlOf('b'), 'alter table o drop constraint never')
    await other.rebalance({ o: 'c' }, EMPTY_A)
    await expectReachable(other)
  })

  test('slots that version 0.2 stranded by a collision return, with their dates', async () => {
    await ask(urlOf('a'), `alter database a${round} set datestyle = 'SQL, DMY'`)
    await onBoth("create table o (id int primary key, c int, d date default '2026-03-04')")
    await using shop = open()
    await fill(shop, 'insert into o select count(*), $C from o')
    const maps = new ShardMaps(store, 'default', ['a', 'b'])
    const stored = (await maps.read())!
    const slots = stored.map.slots.flatMap((owner, slot) => (owner === 'a' ? [slot] : []))
    await maps.replace(stored, { ...stored.map, move: { from: 'a', to: 'b', slots } })
    for (const { o } of await ask(urlOf('a'), 'delete from o returning o::text'))
      await ask(urlOf('b'), `insert into dure_shards.staged (into_table, content) values ('o', '${o}')`)
    await ask(urlOf('a'), 'delete from dure_shards.slot; update dure_shards.state set version = 2')
    await shop.rebalance({ o: 'c' })
    await expectReachable(shop)
    expect(await counts("o where d <> '2026-03-04'")).toEqual([0, 0])
  })

  test('a new store and a restored one find the map on the shards', async () => {
    await onBoth('create table o (c int)')
    await using single = open({}, store, 'a')
    await fill(single)
    const maps = new ShardMaps(store, 'default', [])
    const backup = (await maps.read())!.map
    await using early = open({}, newStore())
    await expectReachable(early)
    await using shop = open()
    await shop.rebalance({ o: 'c' })
    await expectReachable(early)
    await maps.replace(await maps.read(), backup)
    for (const on of [store, newStore()]) {
      await using later = open({}, on)
      await expectReachable(later)
      const search = () => later.search((pool) => pool.query('select c from o'))
      await expect(search()).rejects.toThrow('o is not declared')
      await later.rebalance({ o: 'c' })
      expect(await search()).toHaveLength(IDS.length)
    }
    await using partial = open({}, newStore(), 'a')
    await expect(partial.on(1).pool.query('select 1')).rejects.toThrow('Name every shard that has rows')
  })

  test('search refuses statements that every shard would answer with its own row', async () => {
    await onBoth("create table o (c int); create table country as select 'kr' as name")
    await using shop = open()
    await fill(shop)
    await shop.rebalance({ o: 'c', country: null })
    const search = (text: string, options = {}) => shop.search((pool) => pool.query(text), options)
    for (const text of [
      'select exists (select 1 from o where c = 3)',
      'select (select c from o where c = 3)',
      'select 3 in (select c from o), array(select c from o)',
      'select * from (select not exists (select from o)) x',
      'with x as (select exists (select from o)) select * from x',
      'select n, exists (select from o where c = n) from unnest(array[1, 2]) n',
      'select * from (select 1 as n) v left outer join o on c = n',
      'values (1)',
      'select now()',
      'select * from public.country',
    ])
      await expect.soft(search(text), text).rejects.toThrow('do not all come from a sharded table')
    for (const text of [
      'with x as (select * from o) select * from (select * from x) y',
      'select c, exists (select from country) from country join o on true',
      'select c from generate_series(1, 20) n, o where c = n',
      'select c from (o left join country on c is distinct from 1)',
    ])
      expect.soft(await search(text), text).toHaveLength(20)
    expect(await search('select distinct name from country', { combine: {} })).toHaveLength(1)
    expect(await search('select 1 from o where c = 3 limit 1', { limit: 1 })).toHaveLength(1)
  })
})
