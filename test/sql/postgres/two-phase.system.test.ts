import { once } from 'node:events'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { postgres as database } from '../../../src/entries/databases.ts'
import { open } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import type { SqlDatabase } from '../../../src/ports/sql/sql-database.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'

describe.runIf(requirePostgres())('a transaction across two databases', { timeout: 60_000 }, () => {
  const server = new PostgresServer()
  let urls: readonly [string, string]
  let shop: pg.Client
  let bank: pg.Client
  beforeAll(async () => {
    await server.start()
    urls = [server.url, server.url.replace(/postgres$/, 'bank')]
    shop = new pg.Client(urls[0])
    await shop.connect()
    await shop.query('create database bank')
    bank = new pg.Client(urls[1])
    await bank.connect()
    await shop.query('create table orders (id text primary key)')
    await bank.query('create table payments (id text primary key)')
  }, 60_000)
  afterAll(async () => {
    await Promise.allSettled([shop?.end(), bank?.end()])
    await server[Symbol.asyncDispose]()
  })

  const engine = () => postgres({ url: server.url })
  const pay = (id: string) => async (both: Record<'shop' | 'bank', { query: pg.Client['query'] }>) => {
    await both.shop.query('insert into orders values ($1)', [id])
    await both.bank.query('insert into payments values ($1)', [id])
  }
  const found = async (id: string) => {
    const orders = await shop.query('select from orders where id = $1', [id])
    const payments = await bank.query('select from payments where id = $1', [id])
    return [orders.rowCount, payments.rowCount]
  }

  test('commits on both or on neither, even if the function catches a failed statement', async () => {
    await using dure = await open({ engine: engine() })
    await using both = dure.databases({ shop: database(urls[0]), bank: database(urls[1]) })
    const run = (id: string) => both.transact(pay(id) as never)
    await run('a')
    expect(await found('a')).toEqual([1, 1])
    await bank.query("insert into payments values ('b')")
    await expect(run('b')).rejects.toThrow('duplicate key')
    expect(await found('b')).toEqual([0, 1])
    const swallowed = both.transact(async ({ shop, bank }) => {
      await shop.query('insert into orders values ($1)', ['c'])
      await bank.query('insert into payments values ($1)', ['b']).catch(() => undefined)
    })
    await expect(swallowed).rejects.toThrow('a statement failed')
    expect(await found('c')).toEqual([0, 0])
    expect((await shop.query('select from pg_prepared_xacts')).rowCount).toBe(0)
  })

  const preparedCount = async () => (await shop.query('select from pg_prepared_xacts')).rowCount

  test.for([
    'commit',
    '/* orm */ END;',
    'select 1; commit and chain',
    'abort',
    'rollback work',
    "prepare transaction 'x'",
    '/* /* */ */ commit',
  ])('an inner %s changes nothing, even if its error is caught', async (text) => {
    await using dure = await open({ engine: engine() })
    const own = database(urls[0])
    await using both = dure.databases({ shop: own, bank: database(urls[1]) })
    const insert: Parameters<typeof own.transaction>[0] = async (sql) => {
      await sql.query("insert into orders values ('inner')")
      await Promise.allSettled([sql.query({ text } as never)])
    }
    await expect(both.transact(({ shop }) => insert(shop))).rejects.toThrow('that Dure manages')
    await expect(own.transaction(insert)).rejects.toThrow('that Dure manages')
    expect([await found('inner'), await preparedCount()]).toEqual([[0, 0], 0])
  })

  test('a query object receives the refusal of its commit', async () => {
    const committed = database(urls[0]).transaction(async (sql) => {
      await new Promise((callback) => sql.query({ text: 'commit', callback } as never))
      await new Promise((handleError) => sql.query({ text: 'commit', submit() {}, handleError } as never))
    })
    await expect(committed).rejects.toThrow('that Dure manages')
  })

  test('savepoints, function bodies and text that mentions a commit are accepted', async () => {
    await using dure = await open({ engine: engine() })
    await using both = dure.databases({ shop: database(urls[0]), bank: database(urls[1]) })
    await both.transact(({ shop }) =>
      shop.query(`savepoint a; rollback to a; rollback work to savepoint a; do $$ begin null; end $$;
        create function one() returns int begin atomic select 1; end;
        insert into orders values (case when true then '; commit ' end)`),
    )
    expect(await found('; commit ')).toEqual([1, 0])
  })

  test('the identity of a database does not depend on its URL', async () => {
    const all = [urls[0], `${urls[0]}?application_name=a`, urls[1]].map((url) => database(url))
    const [first, same, other] = await Promise.all(all.map(({ branches }) => branches.identity!()))
    await Promise.all(all.map((each) => each.close()))
    expect(same).toEqual(first)
    expect([other!.instance === first!.instance, other!.location === first!.location]).toEqual([false, false])
  })

  test('a branch that an administrator has rolled back is reported until it is forgotten', async () => {
    await using dure = await open({ engine: engine(), logger: recordingLogger() })
    const own = database(urls[1])
    let action = 'commit'
    let id = ''
    const begin: typeof own.branches.begin = async (branchId) => {
      const branch = await own.branches.begin(branchId)
      id = branchId.split('/')[0]!
      return {
        ...branch,
        prepare: () =>
          branch.prepare().then(async () => void (await bank.query(`${action} prepared '${branchId}'`))),
      }
    }
    await using both = dure.databases({
      shop: database(urls[0]),
      bank: { ...own, branches: { ...own.branches, begin } },
    })
    await both.transact(pay('helped') as never)
    action = 'rollback'
    await expect(both.transact(pay('vanished') as never)).rejects.toMatchObject({
      code: 'corrupt',
      outcome: 'unknown',
    })
    const health = async () => JSON.stringify(await dure.health())
    await expect.poll(health, { timeout: 20_000 }).toContain(`--forget ${id}`)
    await runInProcess(['--postgres', server.url, 'database', 'pending', '--forget', id])
    await expect.poll(health, { timeout: 20_000 }).not.toContain(id)
  })

  test('more transactions on one row than the pool has connections all commit', async () => {
    await using dure = await open({ engine: engine() })
    await using both = dure.databases({ shop: database(urls[0]), bank: database(urls[1]) })
    await bank.query('create table account as select 0 as won')
    const add = () => both.transact(({ bank }) => bank.query('update account set won = won + 1'))
    await Promise.all(Array.from({ length: 12 }, add))
    expect((await bank.query('select won from account')).rows).toEqual([{ won: 12 }])
  })

  test.for([
    ['while the function runs', 'rejected', [0, 0]],
    ['between the phases', 'fulfilled', [1, 1]],
  ] as const)(
    'a connection that the server ends %s leaves nothing prepared',
    async ([when, status, rows]) => {
      await using dure = await open({ engine: engine() })
      const terminate = () =>
        shop.query(
          "select pg_terminate_backend(pid, 10000) from pg_stat_activity where application_name = 'victim'",
        )
      const victim = database(`${urls[1]}?application_name=victim`)
      const finish: typeof victim.branches.finish = (...given) =>
        terminate().then(() => victim.branches.finish(...given))
      await using both = dure.databases({
        shop: database(urls[0]),
        bank: { ...victim, branches: { ...victim.branches, finish } },
      })
      const paid = both.transact(async (sql) => {
        await pay(when)(sql as never)
        if (when === 'while the function runs') await terminate()
      })
      expect(await Promise.allSettled([paid])).toMatchObject([{ status }])
      await expect.poll(preparedCount).toBe(0)
      expect(await found(when)).toEqual(rows)
    },
  )

  test('a statement that comes after the function has failed changes nothing', async () => {
    await using dure = await open({ engine: engine() })
    await using both = dure.databases({ shop: database(urls[0]), bank: database(urls[1]) })
    let ordering: Promise<unknown> | undefined
    const paid = both.transact(({ shop }) => {
      ordering = shop.query('select 1').then(() => shop.query("insert into orders values ('late')"))
      return Promise.all([ordering, Promise.reject(new Error('no money'))])
    })
    await expect(paid).rejects.toThrow('no money')
    const refusal = await ordering!.catch(String)
    expect(await found('late')).toEqual([0, 0])
    expect(refusal).toContain('after its transaction had ended')
  })

  test('every form of pg query joins the transaction, even if it does not wait for the first statement', async () => {
    await using dure = await open({ engine: engine() })
    await using both = dure.databases({ shop: database(urls[0]), bank: database(urls[1]) })
    const text = 'insert into orders values ($1)'
    const forms: readonly ((client: pg.Client, id: string) => Promise<unknown>)[] = [
      (client, id) => client.query(text, [id]),
      (client, id) => client.query({ text, values: [id] }),
      (client, id) => client.query(`select 1; insert into orders values ('${id}')`),
      (client, id) => new Promise((resolve) => client.query(text, [id], resolve)),
      (client, id) => once(client.query(new pg.Query(text, [id])), 'end'),
    ]
    for (const [i, form] of forms.entries()) {
      const order = (end: (sent: Promise<unknown>) => Promise<unknown>) =>
        both.transact(({ shop }) =>
          end(Promise.all([1, 2].map((n) => form(shop as pg.Client, `form ${i}.${n}`)))),
        )
      const count = async () => (await shop.query(`select from orders where id like 'form ${i}%'`)).rowCount
      await expect(order(() => Promise.reject(new Error('no money')))).rejects.toThrow('no money')
      expect(await count()).toBe(0)
      await order((sent) => sent)
      expect(await count()).toBe(2)
    }
    const limit = await both.transact(({ shop }) =>
      shop.query('select current_setting($1)', ['lock_timeout']),
    )
    expect(limit.rows).toEqual([{ current_setting: '10s' }])
  })

  test('dure.transact can be the first call in a branch, and rolls back with it', async () => {
    await using dure = await open({ engine: engine() })
    await using both = dure.databases({ shop: database(urls[0]), bank: database(urls[1]) })
    const notes = dure.keyspace<number>('notes')
    const noted = both.transact(async ({ shop }) => {
      await dure.transact(async (tx) => tx.put(notes, 'a', 1), { tx: shop })
      throw new Error('no money')
    })
    await expect(noted).rejects.toThrow('no money')
    expect((await notes.get('a')).exists).toBe(false)
  })

  test('losing a connection before the first statement gives a retryable error', async () => {
    await using dure = await open({ engine: engine() })
    const victim = database(`${urls[1]}?application_name=early`)
    await using both = dure.databases({ shop: database(urls[0]), bank: victim })
    const paid = both.transact(async (sql) => {
      await shop.query(
        "select pg_terminate_backend(pid, 10000) from pg_stat_activity where application_name = 'early'",
      )
      await pay('early')(sql as never)
    })
    await expect(paid).rejects.toMatchObject({ code: 'unavailable', retryable: true })
    expect(await found('early')).toEqual([0, 0])
  })

  test('a branch is finished while all connections of the pool wait for its locks', async () => {
    await shop.query("begin; insert into orders values ('hot'); prepare transaction 'orphan'")
    const pool = new pg.Pool({ connectionString: urls[0], max: 1, application_name: 'full' })
    const blocked = pool.query("insert into orders values ('hot')")
    const { branches } = database(pool)
    expect(await branches.prepared('orphan')).toEqual(['orphan'])
    await branches.finish('orphan', 'rollback')
    await blocked
    await pool.end()
    const left = "select from pg_stat_activity where application_name = 'full'"
    await expect.poll(async () => (await shop.query(left)).rowCount).toBe(0)
  })

  test('--finish ignores the prepared transactions of other stores and programs', async () => {
    await using dure = await open({ engine: engine() })
    await using both = dure.databases({ shop: database(urls[0]), bank: database(urls[1]) })
    await both.transact(pay('own') as never)
    const foreign = ['dure-other-00000000000000/shop', 'of another program']
    for (const id of foreign) await shop.query(`begin; prepare transaction '${id}'`)
    const { stdout } = await runInProcess([
      '--postgres',
      server.url,
      'database',
      'pending',
      `shop=${urls[0]}`,
      '--finish',
    ])
    expect(stdout).toMatch(/dure-other-\S+ +shop +\d.* belongs to another store/)
    expect(await preparedCount()).toBe(2)
    for (const id of foreign) await shop.query(`rollback prepared '${id}'`)
  })

  test('another process resolves the transactions that a dead process left prepared', async () => {
    const second = await open({ engine: engine() })
    await using others = second.databases({ shop: database(urls[0]), bank: database(urls[1]) })
    await others.transact(pay('first') as never)

    // The coordinator crashes before the decision, and after it.
    const dying = (when: 'prepare' | 'finish'): SqlDatabase => {
      const bank = database(urls[1])
      const never = new Promise<never>(() => {})
      const { begin, finish, prepared } = bank.branches
      const branches: SqlDatabase['branches'] = {
        prepared,
        begin: async (id) => {
          const branch = await begin(id)
          return when === 'finish' ? branch : { ...branch, prepare: () => branch.prepare().then(() => never) }
        },
        finish: (id, decision) => (when === 'finish' ? never : finish(id, decision)),
      }
      return { ...bank, branches }
    }
    for (const [when, id, expected] of [
      ['prepare', 'lost', [0, 0]],
      ['finish', 'kept', [1, 1]],
    ] as const) {
      const first = await open({ engine: engine() })
      const both = first.databases({ shop: database(urls[0]), bank: dying(when) })
      void both.transact(pay(id) as never).catch(() => undefined)
      // The transaction is prepared in both databases, or already committed in the first.
      const isThere = async () =>
        when === 'prepare'
          ? (await shop.query('select from pg_prepared_xacts')).rowCount === 2
          : (await found(id))[0] === 1
      await expect.poll(isThere, { timeout: 20_000 }).toBe(true)
      if (when === 'prepare') {
        const pending = ['--postgres', server.url, 'database', 'pending', '--json']
        await expect
          .poll(async () => (await runInProcess(pending)).stdout)
          .toMatch(/"state":"open","databases":\["shop","bank"\]/)
      }
      await first.store.close({ timeoutMs: 0 })
      await expect
        .poll(async () => (await shop.query('select from pg_prepared_xacts')).rowCount, { timeout: 40_000 })
        .toBe(0)
      expect(await found(id)).toEqual(expected)
    }
    await second.close()
  })

  test('a server with prepared transactions disabled, as by default, is refused with advice', async () => {
    await shop.query('alter system set max_prepared_transactions = 0')
    // With the lower limit, the server would not start if it had to replay a prepared transaction.
    await shop.query('checkpoint')
    await Promise.all([shop.end(), bank.end()])
    await server.kill()
    await server.start()
    await using dure = await open({ engine: engine() })
    await using both = dure.databases({ shop: database(urls[0]), bank: database(urls[1]) })
    await expect(both.transact(pay('none') as never)).rejects.toThrow('set max_prepared_transactions')
  })
})
