import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { Dure } from '../../../../src/app/dure.ts'
import { storeIdKey } from '../../../../src/blocks/core/rows/projection-checkpoints.ts'
import { recordingLogger } from '../../../../src/blocks/core/testing/recording-logger.ts'
import { SqlTarget } from '../../../../src/blocks/projection/sql-target.ts'
import { postgres } from '../../../../src/entries/databases.ts'
import { internal } from '../../../../src/foundation/internal.ts'
import { ReferenceEventLog } from '../../../../src/ports/event-log/testing/reference-event-log.ts'
import { ReferenceModel } from '../../../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../../src/ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../../../src/runtime/node/node-time.ts'
import { PostgresServer, requirePostgres } from '../../../support/servers/postgres-server.ts'

interface Sale {
  readonly item: string
}

describe.runIf(requirePostgres())('projections into tables of PostgreSQL', { timeout: 60_000 }, () => {
  const server = new PostgresServer()
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  const TABLE = 'create table sale (id int primary key, note text)'

  /** A new store, and the projection `name` from it. */
  function setUp(
    name: string,
    url = server.url,
    events?: ReferenceEventLog & AsyncDisposable,
    allowTrimmed = false,
  ) {
    const { clock, timer } = nodeTime
    const store = new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer }))
    const dure = new Dure(store, undefined, { logger: recordingLogger(), events })
    const into = postgres(url)
    onTestFinished(() => dure.close().then(() => into.close()))
    const from = dure.topic<string>('statements')
    const projection = (version: number, create = TABLE, onTrouble = (_: { error: string }) => {}) =>
      dure.projection<string>(name, {
        from,
        into,
        version,
        allowTrimmed,
        onTrouble,
        create: (sql) => sql.query(create),
        handle: ({ data }, sql) => sql.query(data),
      })
    let sales = 0
    const sell = async () => (await from.publish(`insert into sale values (${++sales})`)).cursor
    return {
      dure,
      into,
      store,
      from,
      projection,
      sell,
      query: async (statement: string) => (await into.transaction((sql) => sql.query(statement))).rows,
      removeOlder: () =>
        new SqlTarget({ store, runtime: nodeTime }, name, { from, into, create() {} }).removeOlder(),
      async deploy(version: number, create?: string) {
        await using _running = await projection(version, create).run()
        await projection(version).upTo(await sell(), { waitMs: 30_000 })
      },
      async refusal(version: number, create?: string) {
        const reported = Promise.withResolvers<{ error: string }>()
        await using _running = await projection(version, create, reported.resolve).run()
        return (await reported.promise).error
      },
    }
  }

  test('an event that an external log holds twice is applied once, also after a restart', async () => {
    const events = Object.assign(new ReferenceEventLog(), { [Symbol.asyncDispose]: async () => {} })
    const { deploy, query } = setUp('repeated', server.url, events)
    const create = 'create table sale (id int)'
    await deploy(1, create)
    for await (const sent of events.read('statements', { from: [0], to: [1] }))
      await events.append('statements', sent)
    for (const version of [1, 2]) await deploy(version, create)
    expect(await query('select id from repeated.sale order by id')).toEqual([{ id: 1 }, { id: 2 }, { id: 3 }])
  })

  test('a new version may not write to the live tables', async () => {
    const { from, deploy, refusal, query } = setUp('qualified')
    const create = 'create table sale (id int)'
    await deploy(1, create)
    await from.publish('insert into qualified.sale values (7)')
    expect(await refusal(2, create)).toContain('wrote to qualified.sale')
    expect(await query('select id from qualified.sale')).toEqual([{ id: 1 }])
  })

  test("a build that a trim overtakes starts again, but keeps the application's objects", async () => {
    const { dure, from, sell, deploy, refusal, query } = setUp('overtaken', server.url, undefined, true)
    for (let i = 0; i < 50; i++) await sell()
    await from.publish('select 1 / 0')
    await refusal(1)
    await query('create view preview as select * from overtaken_v1.sale')
    await dure[internal].log.trim('statements', [51])
    expect(await refusal(1)).toContain('view public.preview')
    expect(await query('select id from preview')).toHaveLength(50)
    await query('drop view preview')
    await deploy(1)
    expect(await query('select id from overtaken.sale')).toEqual([{ id: 51 }])
  })

  test("an overtaken rebuild keeps the application's column, even if the live version has a column of that name", async () => {
    const { dure, from, into, sell, deploy, refusal, query } = setUp('twin')
    await deploy(1)
    for (let i = 0; i < 49; i++) await sell()
    await from.publish('select 1 / 0')
    await refusal(2)
    await query('alter table twin.sale add tag text; alter table twin_v2.sale add tag text')
    const target = new SqlTarget(dure[internal].context, 'twin', { from, into, create() {} })
    await expect(target.discard(2, await target.checkpoint(2))).rejects.toThrow('twin_v2.sale.tag')
  })

  test('a first version may write to an existing schema of its name', async () => {
    const { from, refusal, query } = setUp('old')
    await from.publish('insert into old.sale values (7)')
    expect(await refusal(1, 'create schema old; create table old.sale (id int)')).toContain('already exists')
    expect(await query('select id from old.sale')).toEqual([{ id: 7 }])
  })

  test('a foreign key may cascade to the tables of both versions', async () => {
    const { from, deploy, refusal, query } = setUp('cascading')
    await query('create table buyer (id int primary key)')
    const create = 'create table sale (id int, buyer int references buyer on delete cascade)'
    await from.publish('insert into buyer values (1); insert into sale values (9, 1); delete from buyer')
    await deploy(1, create)
    await deploy(2, create)
    expect(await query('select id from cascading.sale order by id')).toEqual([{ id: 1 }, { id: 2 }])
    expect(await refusal(3, `${create}; delete from cascading.sale`)).toContain('wrote to cascading.sale')
  })

  test('the transaction of a slow handler is kept alive', async () => {
    const { dure, from, into, sell, query } = setUp('slow')
    const { promise, resolve } = Promise.withResolvers<void>()
    const projection = dure.projection('slow', { from, into, version: 1, create() {}, handle: () => promise })
    const cursor = await sell()
    await using _running = await projection.run()
    const statement = `select 1 from pg_stat_activity where query = '-- keep-alive' and xact_start is not null`
    try {
      await expect.poll(() => query(statement), { timeout: 24_000, interval: 250 }).toHaveLength(1)
    } finally {
      resolve()
    }
    await projection.upTo(cursor, { waitMs: 30_000 })
  })

  test('the switch does not keep readers waiting behind a long query', async () => {
    const { deploy, refusal, query } = setUp('busy')
    await deploy(1)
    await query('create view busy_report as select * from busy.sale')
    const report = new pg.Client(server.url)
    await report.connect()
    onTestFinished(() => report.end())
    await report.query('begin; select * from busy_report')
    expect(await refusal(2)).toContain('view busy_report')
    expect(await query('select id from busy_report')).toEqual([{ id: 1 }])
    await report.query('commit')
    await deploy(2)
  })

  test('a projection restarts with its schema first on the search path', async () => {
    const { deploy, query } = setUp('front', `${server.url}?options=-csearch_path%3Dfront,public`)
    await deploy(1)
    await deploy(1)
    expect(await query('select id from sale')).toHaveLength(2)
  })

  test('a new version replaces a dropped schema, and its transactions cannot stay idle', async () => {
    const { from, deploy, query } = setUp('dropped')
    await deploy(1)
    await query('drop schema dropped cascade')
    await from.publish(`update sale set note = current_setting('idle_in_transaction_session_timeout')`)
    await deploy(2)
    expect(await query('select note from dropped.sale where id = 1')).toEqual([{ note: '25s' }])
  })

  test('a new version keeps views, grants and extensions, and only the old objects are dropped', async () => {
    const { from, deploy, query, removeOlder } = setUp('kept')
    const create = `create extension if not exists citext; ${TABLE}; create table tag (id serial, name citext)`
    await from.publish('create table made_by_handler (id int primary key references sale)')
    await deploy(1, `${create}; create view obsolete as select * from sale`)
    await query(`create view report with (security_barrier) as select * from kept.sale; create role analyst;
      create materialized view summary as select count(*) from report; grant usage on schema kept to analyst;
      grant select on kept.sale to public; grant update (note) on kept.sale to analyst;
      grant usage on sequence kept.tag_id_seq to analyst`)
    await deploy(2, create)
    await removeOlder()
    expect(
      await query(`select (select count(*)::int from report), reloptions, to_regnamespace('kept_v1') as old,
      has_schema_privilege('analyst', 'kept', 'usage') and has_table_privilege('public', 'kept.sale', 'select')
        and has_column_privilege('analyst', 'kept.sale', 'note', 'update')
        and has_sequence_privilege('analyst', 'kept.tag_id_seq', 'usage') as granted
      from pg_class, summary where relname = 'report'`),
    ).toEqual([{ count: 2, reloptions: ['security_barrier=true'], old: null, granted: true }])
  })

  test.for([
    ['a', 'materialized view public.copy', 'as select * from a.sale', 'public.copy'],
    ['b', 'table refund', '(id int references b.sale)', 'refund_id_fkey'],
    ['c', 'table c.notes', '(id int) partition by range (id)', 'table notes'],
    ['d', 'policy mine on d.sale', 'using (id > 1)', 'policy mine'],
    ['e', 'view notes', 'as select note from e.sale', 'view notes'],
    ['f', 'table archive', '(sales f.sale[])', 'public.archive.sales'],
  ] as const)(
    'projection %s does not switch while %s depends on it',
    async ([name, object, definition, named]) => {
      const { deploy, refusal, query } = setUp(name)
      await deploy(1)
      await query(`create ${object} ${definition}`)
      expect(await refusal(2, 'create table sale (id int)')).toContain(named)
      expect(await query(`select note from ${name}.sale`)).toHaveLength(1)
      await query(`drop ${object}`)
      await deploy(2)
    },
  )

  test('a new version does not inherit the privileges and views that create has defined', async () => {
    const { from, deploy, query, removeOlder } = setUp('own')
    const create = `create function secret() returns int language sql as 'select 1'`
    await from.publish(`do $$ begin create table made_in_savepoint (id int primary key);
      exception when duplicate_table then null; end $$; alter table sale add made_by_handler int`)
    await deploy(
      1,
      `${create}; ${TABLE}; grant select on sale to public; alter table sale enable row level security;
      create view public.own_notes as select note from sale`,
    )
    await query('revoke execute on function own.secret from public')
    await deploy(2, `${create}; create table sale (id int)`)
    await removeOlder()
    expect(
      await query(`select relrowsecurity, has_table_privilege('public', oid, 'select') as reads,
      has_function_privilege('public', 'own.secret()', 'execute') as calls, to_regclass('own_notes') as view
      from pg_class where oid = 'own.sale'::regclass`),
    ).toEqual([{ relrowsecurity: false, reads: false, calls: false, view: null }])
  })

  test('a column that the application has added prevents the switch', async () => {
    const { deploy, refusal, query } = setUp('widened')
    await deploy(1)
    await query('alter table widened.sale add remark text')
    expect(await refusal(2)).toContain('column sale.remark')
  })

  test('a version of an earlier release continues, and its unknown tables are not dropped', async () => {
    const { deploy, query, removeOlder } = setUp('legacy')
    await deploy(1)
    await query(`delete from dure_projection where name = 'legacy/metadata'; create table legacy.notes ()`)
    await deploy(1)
    await deploy(2)
    await expect(removeOlder()).rejects.toThrow('table legacy_v1.notes')
    await query('drop table legacy_v1.notes')
    await removeOlder()
  })

  test('create drops an object of the application only by its qualified name', async () => {
    const { deploy, refusal, query } = setUp('dropping')
    await query('create table customer as select 1; create table supplier (); create table obsolete ()')
    const create = `drop table if exists customer; create table customer (); ${TABLE}`
    expect(await refusal(1, `${create}; select from supplier`)).toContain('public.customer')
    await deploy(1, `${create}; drop table public.obsolete`)
    expect(await query(`select to_regclass('obsolete') as found`)).toEqual([{ found: null }])
    expect(await query('select * from public.customer')).toHaveLength(1)
  })

  test('upTo names the cause of a refused rebuild', async () => {
    const { from, deploy, projection } = setUp('refused')
    await deploy(1)
    await from.trim({ upTo: '1' })
    await using _running = await projection(2).run()
    await expect(projection(2).upTo('end', { waitMs: 7_000 })).rejects.toThrow('allowTrimmed')
  })

  test('the checkpoint of another store, or of a restored one, is refused', async () => {
    const [first, second] = [setUp('moved'), setUp('moved')]
    await first.deploy(1)
    expect(await second.refusal(1)).toContain('another store')
    await expect(second.projection(1).upTo('1')).rejects.toThrow('another store')
    const key = storeIdKey('moved')
    await second.store.put(key, (await first.store.get(key)).value!)
    expect(await second.refusal(1)).toContain('ends at 0')
    await second.sell()
    expect(await second.refusal(1)).toContain('in its place')
    await second.deploy(2)
  })

  test('events are retained until the projection has applied them or is forgotten', async () => {
    const { from, deploy, sell, projection } = setUp('retaining')
    await deploy(1)
    const upTo = await sell()
    expect(await from.trim({ upTo })).toBe(1)
    await projection(1).forget()
    expect(await from.trim({ upTo })).toBe(1)
  })

  test('forgetting an abandoned version leaves the events that the live one needs', async () => {
    const { from, deploy, sell, projection, refusal } = setUp('abandoning')
    await deploy(1)
    await refusal(2, 'select 1')
    await projection(2).forget()
    expect(await from.trim({ upTo: await sell() })).toBe(1)
  })

  test('the event that violates a deferred constraint is named', async () => {
    const { dure, refusal } = setUp('deferring')
    for (const key of ['first', 'second', 'third'])
      await dure.topic<string>('statements', { key: () => key }).publish('insert into sale values (1)')
    const create = 'create table sale (id int unique deferrable initially deferred)'
    expect(await refusal(1, create)).toMatch(/^cannot handle event \w+ with key "second"/)
  })

  test('a transaction that was rolled back says so, and takes no more statements', async () => {
    const database = postgres(server.url)
    let late: (() => Promise<unknown>) | undefined
    const swallowing = database.transaction(async (sql) => {
      late = () => sql.query('create table late (id int)')
      await sql.query('select 1 / 0').catch(() => undefined)
    })
    await expect(swallowing).rejects.toThrow('rolled the transaction back')
    await expect(late!()).rejects.toThrow('after its transaction had ended')
    await database.close()
  })

  test('each event counts once through a restart, and a new version takes the place of the old one', async () => {
    const { clock, timer } = nodeTime
    const dure = new Dure(new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })))
    const sales = dure.topic<Sale>('sales')
    const database = postgres(server.url)
    const sold = (version: number, times: number) =>
      dure.projection<Sale>('items-sold', {
        from: sales,
        into: database,
        version,
        create: (sql) => sql.query('create table sold (item text primary key, count int not null)', []),
        handle: ({ data }, sql) =>
          sql.query(
            'insert into sold values ($1, $2) on conflict (item) do update set count = sold.count + excluded.count',
            [data.item, times],
          ),
      })
    const read = async () => {
      const client = new pg.Client(server.url)
      await client.connect()
      const { rows } = await client.query('select item, count from items_sold.sold order by item')
      await client.end()
      return Object.fromEntries(rows.map(({ item, count }) => [item, count]))
    }
    const publish = async (count: number) => {
      let cursor = ''
      for (let i = 0; i < count; i++) ({ cursor } = await sales.publish({ item: i % 2 ? 'tea' : 'rice' }))
      return cursor
    }
    await publish(120)
    const first = sold(1, 1)
    const running = await first.run()
    const during = publish(60)
    await server.kill()
    await server.start()
    await first.upTo(await during, { waitMs: 30_000 })
    expect(await read()).toEqual({ rice: 90, tea: 90 })
    const second = sold(2, 10)
    const next = await second.run()
    await second.upTo(await publish(2), { waitMs: 30_000 })
    await expect.poll(read).toEqual({ rice: 910, tea: 910 })
    await Promise.all([running, next].map((each) => each[Symbol.asyncDispose]()))
    await dure.close()
    await database.close()
  })
})
