/** Crash tests with SQL. `test/engines/postgres/like-pglite.slow.system.test.ts` compares `{ tx }` with a real server. */
import { drizzle } from 'drizzle-orm/node-postgres'
import { integer, pgTable } from 'drizzle-orm/pg-core'
import { Kysely, PostgresDialect } from 'kysely'
import { describe, expect, test, vi } from 'vitest'
import type { OpenTransaction } from '../../src/blocks/core/orm-adapters/open-transaction.ts'
import { postgres } from '../../src/entries/databases.ts'
import { crashTest, type SqlCrashTest, type TestDure, testDure } from '../../src/entries/testing.ts'
import { newPGlite } from '../support/servers/pglite.ts'
import { isLong } from '../support/size.ts'

vi.setConfig({ testTimeout: 120_000 })

const SCHEMA = 'create table invoices (id serial, cents int)'
const invoices = pgTable('invoices', { cents: integer() })
const logger = { warn() {}, error() {} }

/** Inserts an invoice, and calls `within` in the same transaction. */
type Bill = (dure: TestDure, cents: number, within?: (tx: OpenTransaction) => unknown) => Promise<void>

const withDrizzle: Bill = (dure, cents, within) =>
  drizzle(dure.sql).transaction(async (tx) => {
    await tx.insert(invoices).values({ cents })
    await within?.(tx)
  })

const withKysely: Bill = (dure, cents, within) =>
  new Kysely<{ invoices: { cents: number } }>({ dialect: new PostgresDialect({ pool: dure.sql }) })
    .transaction()
    .execute(async (tx) => {
      await tx.insertInto('invoices').values({ cents }).execute()
      await within?.(tx)
    })

const billed = async (dure: TestDure) =>
  (await dure.sql.query('select cents from invoices order by cents')).rows.map(({ cents }) => cents)

const bills = (dure: TestDure) => dure.queue<number>('bills')

const billing = (
  options: Partial<SqlCrashTest<unknown, unknown>> & Pick<SqlCrashTest<unknown, unknown>, 'app'>,
) =>
  crashTest({
    sql: newPGlite,
    realWaitMs: 60_000,
    pairs: isLong ? 20 : 1,
    setup: (sql) => sql.query(SCHEMA),
    run: (dure) => bills(dure).add(1),
    check: async (dure) => expect(await billed(dure)).toEqual([1]),
    ...options,
  })

describe.each([
  ['drizzle', withDrizzle],
  ['Kysely', withKysely],
])('with %s', (_name, bill) => {
  test('an insert without a confirmation is detected, and its correction passes', async () => {
    await expect(billing({ app: (dure) => bills(dure).work(() => bill(dure, 1)) })).rejects.toThrow(
      'crash after the commit that inserts into invoices: expected [ 1, 1 ]',
    )
    await billing({
      app: (dure) =>
        bills(dure).work((job) => bill(dure, 1, (tx) => dure.transact((own) => own.confirm(job), { tx }))),
    })
  })

  test('an add after COMMIT is detected, and its correction passes', async () => {
    const scenario = (isAtomic: boolean) =>
      billing({
        app: (dure) =>
          bills(dure).work(async (job) => {
            await bill(dure, 1, async (tx) => {
              await dure.transact((own) => own.confirm(job), { tx })
              if (isAtomic) await dure.queue('receipts').add(1, { tx })
            })
            if (!isAtomic) await dure.queue('receipts').add(1)
          }),
        check: async (dure) => expect(await dure.enqueued(dure.queue('receipts'))).toEqual([1]),
      })
    await expect(scenario(false)).rejects.toThrow(
      /^crash after the commit that inserts into invoices.*expected \[\]/,
    )
    await scenario(true)
  })
})

test('each of the five steps of a saga inserts once, if it is confirmed', async () => {
  const scenario = (unconfirmed?: number) => {
    const order = (dure: TestDure) =>
      dure.saga('order', async (steps) => {
        let total = 0
        for (const cents of [1, 2, 3, 4, 5])
          total += await steps.step(`bill ${cents}`, async (step) => {
            await withDrizzle(dure, cents, async (tx) => {
              if (cents !== unconfirmed)
                await dure.transact((own) => own.confirm(step, { result: cents }), { tx })
            })
            return cents
          })
        return total
      })
    return billing({
      app: (dure) => order(dure).work(),
      run: async (dure) => (await order(dure).start(null, { id: 'o-1' })).result(),
      check: async (dure, _world, total) =>
        expect([total, await billed(dure)]).toEqual([15, [1, 2, 3, 4, 5]]),
    })
  }
  await expect(scenario(2)).rejects.toThrow(/^crash after the commit that inserts into invoices:/)
  await scenario()
})

test.for([
  ['send', 'done'],
  ['cancel', 'undone'],
])('%s commits with its SQL', async ([call, state]) => {
  const approval = (dure: TestDure) =>
    dure.saga('approval', (steps) => steps.receive('paid', { waitMs: 86_400_000 }))
  await billing({
    app: {
      sagas: (dure) => approval(dure).work(),
      jobs: (dure) =>
        bills(dure).work((job) =>
          withKysely(dure, 1, async (tx) => {
            const run = approval(dure).get('a-1')
            await (call === 'send' ? run.send('paid', 1, { tx }) : run.cancel('refunded', { tx }))
            await dure.transact((own) => own.confirm(job), { tx })
          }),
        ),
    },
    run: async (dure) => {
      await approval(dure).start(null, { id: 'a-1' })
      await bills(dure).add(1)
    },
    check: async (dure) => {
      expect(await billed(dure)).toEqual([1])
      expect(await approval(dure).get('a-1').state()).toMatchObject({ state })
    },
  })
})

test('a statement outside a transaction is a crash point, and the failure can be replayed', async () => {
  const app = (dure: TestDure) =>
    bills(dure).work(async () => void (await dure.sql.query('insert into invoices (cents) values (1)')))
  const { message } = await billing({ app, faults: ['lose-response'] }).catch((error) => error)
  expect(message).toMatch(/^lost response to the commit that inserts into invoices/)
  await expect(billing({ app, only: Number(/only: (\d+)/.exec(message)![1]) })).rejects.toThrow(message)
})

test('a paused worker that acts on an earlier SELECT is detected', () =>
  expect(
    billing({
      app: (dure) =>
        bills(dure).work(async () => {
          if ((await billed(dure)).length === 0) await withDrizzle(dure, 1)
        }),
    }),
  ).rejects.toThrow(/^pause past the lease .*expected \[ 1, 1 \]/))

test('a check and an insert in one transaction race, unless a lock protects them', async () => {
  const scenario = (first: string) =>
    billing({
      pairs: 0,
      app: (dure) =>
        bills(dure).work(() =>
          drizzle(dure.sql).transaction(async (tx) => {
            await tx.execute(first)
            if ((await tx.$count(invoices)) === 0) await tx.insert(invoices).values({ cents: 1 })
          }),
        ),
    })
  await expect(scenario('select 1')).rejects.toThrow(
    'pause past the lease while the handler of bills reads: expected [ 1, 1 ]',
  )
  await scenario('select pg_advisory_xact_lock(1)')
  await scenario('lock table invoices')
})

test('a setup function with an optional parameter still compiles, and gets its default', () =>
  crashTest({
    setup: (cents: number = 5) => cents,
    app: (dure) => bills(dure).work(() => {}),
    run: (dure) => bills(dure).add(1),
    check: (_dure, cents) => cents === 5,
  }))

test('concurrent handlers may sleep in their transactions, and write a keyspace', () =>
  billing({
    app: (dure) =>
      bills(dure).work(
        (job) =>
          withDrizzle(dure, job.data, async (tx) => {
            await dure.sleep(1_000)
            const totals = dure.keyspace<number>('totals')
            await dure.transact(
              async (own) => {
                own.put(totals, 'cents', ((await own.get(totals, 'cents')).value ?? 0) + job.data)
                own.confirm(job)
              },
              { tx },
            )
          }),
        { concurrency: 3 },
      ),
    run: (dure) => bills(dure).addMany([1, 2, 3]),
    check: async (dure) => {
      expect(await billed(dure)).toEqual([1, 2, 3])
      expect((await dure.keyspace('totals').get('cents')).value).toBe(6)
    },
  }))

test('an SQL projection applies each event once', () =>
  billing({
    pairs: 0,
    app: (dure) =>
      dure
        .projection('report', {
          from: dure.topic<number>('paid'),
          version: 1,
          into: postgres(dure.sql),
          create: (sql) => sql.query('create table paid (cents int)'),
          handle: ({ data }, sql) => sql.query('insert into paid values ($1)', [data]),
        })
        .run(),
    run: (dure) => dure.topic('paid').publish(1),
    check: async (dure) => expect((await dure.sql.query('table report.paid')).rows).toEqual([{ cents: 1 }]),
  }))

test('each run starts with the same database, session, time and random numbers', async () => {
  const seen = new Set<string>()
  await billing({
    pairs: 0,
    setup: async (sql) => {
      const { rows } = await sql.query(`select now(), random(), current_setting('search_path'), current_user`)
      seen.add(JSON.stringify(rows))
      await sql.query(`${SCHEMA}; create schema other; create role reader; create temp table t (); create publication p;
        create type color as enum (); grant select on invoices to reader; set search_path = other; set role reader`)
    },
    app: (dure) => bills(dure).work(() => {}),
    check: async (dure) => (await dure.sql.connect()).query('begin'),
  })
  expect([...seen]).toEqual([expect.stringContaining('2030-01-01T00:00:00')])
})

describe('a query outside the transaction that awaits it', () => {
  const BLOCKED = /"select cents .*" waited for another SQL transaction, which stayed open after "insert into/
  const swallowing = (dure: TestDure) =>
    bills(dure).work(() => withDrizzle(dure, 1, () => billed(dure).catch(() => {})))

  test('fails a crash test, even if its error is caught', () =>
    expect(billing({ app: swallowing })).rejects.toThrow(BLOCKED))

  test('fails without the clock moving, and fails advance and close', async () => {
    const dure = await testDure({ sql: newPGlite, logger })
    await dure.sql.query(SCHEMA)
    await expect(withDrizzle(dure, 1, () => billed(dure))).rejects.toThrow(BLOCKED)
    await expect(dure.drain()).rejects.toThrow(BLOCKED)
    await swallowing(dure)
    await bills(dure).add(1)
    await dure.drain()
    await expect(dure.close()).rejects.toThrow(BLOCKED)
  })
})

test('SQL that would get no faults, or cannot be simulated, is refused', async () => {
  await expect(
    billing({ setup: (sql) => sql, app: (_dure, sql) => (sql as TestDure['sql']).query('select 1') }),
  ).rejects.toThrow('the pool of setup was used after setup')

  const pglite = await newPGlite()
  await pglite.exec(SCHEMA)
  await expect(billing({ sql: () => pglite.clone(), app() {} })).rejects.toThrow('create it in setup(sql)')
  await using dure = await testDure({ sql: () => pglite })
  expect(await billed(dure)).toEqual([])
  await expect(pglite.query('select 1')).rejects.toThrow('use dure.sql')
  await expect(testDure({ sql: () => pglite })).rejects.toThrow('closed or in use')
  const client = await dure.sql.connect()
  for (const query of [
    { text: 'select pg_sleep(1)' },
    { text: 'copy invoices from stdin' },
    { text: 'select 1', rows: 1 },
  ]) {
    await expect(dure.sql.query(query)).rejects.toThrow('not simulated')
    await expect(dure.drain()).rejects.toThrow('not simulated')
  }
  await client.query('begin')
  {
    await using other = await testDure({ sql: newPGlite })
    await expect(bills(other).add(1, { tx: client })).rejects.toThrow('another database')
  }
  await client.query('select 1; commit')
  await expect(dure.drain()).rejects.toThrow('a COMMIT that is sent alone')
})

test('a missing or wrong option sql is explained', async () => {
  await using dure = await testDure()
  expect(() => dure.sql).toThrow('pass sql: () => new PGlite()')
  await expect(bills(dure).add(1, { tx: {} as never })).rejects.toThrow('pass sql: () => new PGlite()')
  for (const sql of [{}, () => ({})])
    await expect(testDure({ sql } as never)).rejects.toThrow('() => new PGlite()')
})

test('the settings of a migration end with it, and those that a function makes last for its transaction', () =>
  billing({
    setup: (sql) =>
      sql.query(`select set_config('search_path', '', false);
        create function public.set_tenant(id text) returns text return set_config('app.tenant', id, true);
        comment on function public.set_tenant is 'a string may say: copy from stdin'`),
    app: (dure) => bills(dure).add(1),
    run: (dure) =>
      Promise.all(
        ['a', 'b'].map((tenant) =>
          drizzle(dure.sql).transaction(async (tx) => {
            await tx.execute(`select set_tenant('${tenant}')`)
            return (await tx.execute("select current_setting('app.tenant') as id")).rows[0]!.id
          }),
        ),
      ),
    check: (_dure, _world, tenants) => expect(tenants).toEqual(['a', 'b']),
  }))
