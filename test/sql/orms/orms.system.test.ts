import { setImmediate } from 'node:timers/promises'
import knex from 'knex'
import mysql2 from 'mysql2'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { type Dure, type OpenTransaction, open } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'
import { tested } from '../../support/servers/tested-server.ts'
import { type Library, libraries, type Scope } from './libraries.ts'

const NOT_OPEN = { code: 'invalid', message: expect.stringContaining('no open transaction') }
/** Contains what the libraries treat as placeholders. */
const AWKWARD = `it's $1 ? ?? \\? :name \${name} $$ "주문"`

const fail = (): Promise<never> => Promise.reject(new Error('rolled back'))

describe.runIf(requirePostgres())('the transactions of other libraries as tx', () => {
  const server = new PostgresServer('fsync = off\n')
  let admin: pg.Pool
  beforeAll(async () => {
    await server.start()
    admin = new pg.Pool({ connectionString: server.url })
    await admin.query('create database other')
  })
  afterAll(async () => {
    await admin.end()
    await server[Symbol.asyncDispose]()
  })

  describe.each(Object.entries(libraries))('%s', (name, openLibrary) => {
    const schema = name.toLowerCase().replace(/\W/g, '_').replace(/^pg/, 'node_pg')
    let library: Library
    let dure: Dure
    beforeAll(async () => {
      library = await openLibrary(server.url)
      dure = await open({ engine: postgres({ url: server.url, schema }) })
      await dure.cursor()
    })
    afterAll(() => Promise.all([library.close(), dure.close()]))

    /** Every kind of call that takes `tx`, on blocks named `id`, and a way to count their effects. */
    function writesOn(id: string) {
      const [jobs, topic, keys] = [dure.queue(id), dure.topic(id), dure.keyspace(id)]
      const saga = dure.saga(id, async () => undefined)
      const limiter = dure.limiter(id, { count: 1, perMs: 3_600_000 })
      const calls: readonly ((tx: OpenTransaction) => Promise<unknown>)[] = [
        (tx) => jobs.add(AWKWARD, { tx }),
        (tx) => jobs.addMany([{ data: 1 }], { tx }),
        (tx) => topic.publish(AWKWARD, { tx }),
        (tx) => saga.start(undefined, { id: 'run', tx }),
        (tx) => keys.put(AWKWARD, AWKWARD, { tx }),
        (tx) => limiter.take('key', { tx }),
        (tx) => dure.transact((own) => own.put(keys, 'once', 1), { tx, idempotencyKey: id }),
      ]
      return {
        calls,
        async writeAll({ tx }: Scope) {
          for (const call of calls) await call(tx)
        },
        effects: async () => [
          (await jobs.count()).waiting,
          (await Array.fromAsync(topic.read({ follow: false }))).length,
          (await Array.fromAsync(saga.list())).length,
          (await Array.fromAsync(keys.list())).length,
          1 - (await limiter.take('key', { cost: 0 })).remaining,
        ],
      }
    }
    const [NONE, ALL] = [
      [0, 0, 0, 0, 0],
      [2, 1, 1, 2, 1],
    ]

    test('every kind of write commits and rolls back with the transaction', async () => {
      const { writeAll, effects } = writesOn('all')
      await expect(library.transaction((scope) => writeAll(scope).then(fail))).rejects.toThrow('rolled back')
      expect(await effects()).toEqual(NONE)
      await library.transaction(writeAll)
      expect(await effects()).toEqual(ALL)
      expect((await dure.keyspace('all').get(AWKWARD)).value).toBe(AWKWARD)
    })

    test('a job is added with its id, and is cancelled only if the transaction commits', async () => {
      const jobs = dure.queue('cancelled')
      let id = ''
      await library.transaction(async ({ tx }) => void ({ id } = await jobs.add(1, { tx, returnId: true })))
      const cancel = async ({ tx }: Scope) => void (await jobs.get(id).cancel('no', { tx }))
      await expect(library.transaction((scope) => cancel(scope).then(fail))).rejects.toThrow('rolled back')
      expect((await jobs.get(id).state())?.state).toBe('waiting')
      await library.transaction(cancel)
      expect((await jobs.get(id).state())?.state).toBe('cancelled')
      await library.transaction(async (scope) => {
        id = (await jobs.add(2, { tx: scope.tx, returnId: true })).id
        await cancel(scope)
      })
      expect((await jobs.get(id).state())?.state).toBe('cancelled')
    })

    test('a nested transaction commits, or rolls back alone', async () => {
      const [kept, dropped] = [writesOn('kept'), writesOn('dropped')]
      await library.transaction(async ({ tx, nested }) => {
        await expect(nested((inner) => dropped.writeAll(inner).then(fail))).rejects.toThrow('rolled back')
        await nested(kept.writeAll)
        await dure.queue('outer').add(1, { tx })
      })
      expect([await kept.effects(), await dropped.effects()]).toEqual([ALL, NONE])
      expect(await dure.queue('outer').count()).toMatchObject({ waiting: 1 })
    })

    test('a job is confirmed if and only if its SQL transaction commits', async () => {
      await admin.query(`create table ${schema}.invoice (attempt int)`)
      const jobs = dure.queue<number, string>('bills')
      await using _worker = await jobs.work(
        async (job) => {
          await library.transaction(async ({ tx, execute }) => {
            await execute(`insert into ${schema}.invoice values (${job.attempt})`)
            await dure.transact((own) => own.confirm(job, { result: 'confirmed' }), { tx })
            if (job.attempt === 1) await fail()
          })
          return 'returned'
        },
        { backoffMs: () => 1, onError: () => undefined },
      )
      expect(await (await jobs.add(1)).result({ waitMs: 20_000 })).toBe('confirmed')
      expect((await admin.query(`select * from ${schema}.invoice`)).rows).toEqual([{ attempt: 2 }])
    })

    test('transact reads, lists and writes, and sees the earlier writes of the SQL transaction', async () => {
      const keys = dure.keyspace<number>('sums')
      await keys.put('n/b', 2)
      await library.transaction(async ({ tx }) => {
        await Promise.all([keys.put('n/c', 3, { tx }), keys.put('n/a', 1, { tx })])
        const listed = await dure.transact(
          async (own) => {
            const [rows, first] = await Promise.all([own.list(keys, { prefix: 'n/' }), own.get(keys, 'n/a')])
            own.put(keys, 'sum', first.value! + rows.length)
            own.delete(keys, 'n/b')
            return rows.map(({ value }) => value)
          },
          { tx },
        )
        expect(listed).toEqual([1, 2, 3])
      })
      expect((await Array.fromAsync(keys.list())).map(({ value }) => value)).toEqual([1, 3, 4])
    })

    test('an object that is not a transaction is refused, and nothing is written', async () => {
      const { calls, effects } = writesOn('root')
      await library.forEachRoot(async (root) => {
        for (const call of calls) await expect(call(root as OpenTransaction)).rejects.toMatchObject(NOT_OPEN)
      })
      expect(await effects()).toEqual(NONE)
    })

    test.each(['committed', 'rolled-back'])('a transaction that was %s is refused', async (end) => {
      const { calls, effects } = writesOn(end)
      let ended!: OpenTransaction
      const transaction = library.transaction(async ({ tx }) => {
        ended = tx
        await dure.queue('earlier').add(1, { tx })
        if (end === 'rolled-back') await fail()
      })
      await Promise.allSettled([transaction])
      for (const call of calls) await expect(call(ended)).rejects.toMatchObject(NOT_OPEN)
      expect(await effects()).toEqual(NONE)
    })

    test('a write that is sent during or after the ROLLBACK is not autocommitted', async () => {
      const jobs = dure.queue('late')
      for (const turns of [0, 1, 2, 3, 5, 10, 100, 1_000]) {
        let late!: Promise<unknown>
        const addLate = async (own: Parameters<Parameters<Dure['transact']>[0]>[0]) => {
          for (let turn = 0; turn < turns; turn++) await setImmediate()
          own.add(jobs, turns)
        }
        // As when another member of a `Promise.all` rejects.
        const transaction = library.transaction(({ tx }) => {
          late = dure.transact(addLate, { tx }).then(undefined, (error: unknown) => error)
          return fail()
        })
        await expect(transaction).rejects.toThrow('rolled back')
        expect((await late) ?? NOT_OPEN).toMatchObject(NOT_OPEN)
      }
      expect(await jobs.count()).toMatchObject({ waiting: 0 })
    })

    test("the cause of Dure's error has the SQLSTATE", async () => {
      const keys = dure.keyspace('strict')
      const transaction = library.transaction(async ({ tx, execute }) => {
        await execute('set transaction isolation level repeatable read')
        await execute('select 1')
        await keys.put('other', 1)
        await keys.put('own', 1, { tx })
      })
      await expect(transaction).rejects.toMatchObject({ name: 'DureError', cause: { code: '40001' } })
    })

    test('its raw call runs the migration script, and a transaction of another database is refused', async () => {
      const other = await openLibrary(server.url.replace(/postgres$/, 'other'))
      onTestFinished(async () => void (await other.close()))
      const add = () => other.transaction(({ tx }) => dure.queue('elsewhere').add(1, { tx }))
      await expect(add()).rejects.toMatchObject({ code: 'invalid' })
      const { stdout: script } = await runInProcess(['migrate', '--sql', '--schema', schema])
      for (let run = 0; run < 2; run++) await other.transaction(async ({ execute }) => execute(script))
      await expect(add()).rejects.toMatchObject({
        code: 'invalid',
        message: expect.stringContaining('does not hold this store'),
      })
    })
  })

  test('other values are refused as invalid', async () => {
    await using dure = await open({ engine: postgres({ url: server.url }) })
    const [jobs, keys] = [dure.queue('jobs'), dure.keyspace('keys')]
    const others: readonly unknown[] = [
      null,
      'tx',
      {},
      () => undefined,
      Promise.resolve(admin),
      { query: { page: 1 } },
      { query: () => undefined },
      { query: async () => [] },
      { query: async () => ({ rows: [] }) },
      { query: (plan: object) => 'sql' in plan },
    ]
    for (const tx of others as OpenTransaction[]) {
      await expect(jobs.add(1, { tx })).rejects.toMatchObject({ code: 'invalid' })
      await expect(keys.put('a', 1, { tx })).rejects.toMatchObject({ code: 'invalid' })
    }
    expect(await jobs.count()).toMatchObject({ waiting: 0 })
    expect((await keys.get('a')).exists).toBe(false)
  })

  test("MikroORM's EntityManager, which resembles TypeORM's, is refused with advice", async () => {
    await using dure = await open({ engine: postgres({ url: server.url }) })
    const em = { getRepository() {}, createQueryBuilder() {}, getTransactionContext() {}, fork() {} }
    await expect(dure.queue('jobs').add(1, { tx: em as never })).rejects.toThrow('em.getTransactionContext()')
  })

  test.runIf(tested.isInstalled())(`connections and transactions of ${tested.name} are refused`, async () => {
    await using servers = await tested.start()
    await using dure = await open({ engine: postgres({ url: server.url }) })
    const url = servers.urls[0]!.replace(/^mariadb/, 'mysql')
    const [connection, pool] = [mysql2.createConnection(url), mysql2.createPool(url)]
    const db = knex({ client: 'mysql2', connection: url })
    const expectRefusal = (tx: unknown) =>
      expect(dure.queue('jobs').add(1, { tx: tx as OpenTransaction })).rejects.toMatchObject({
        code: 'invalid',
        message: expect.stringContaining('not connected to PostgreSQL'),
      })
    try {
      for (const tx of [connection, connection.promise(), pool, pool.promise()]) await expectRefusal(tx)
      await db.transaction(expectRefusal)
    } finally {
      await Promise.all([connection.promise().end(), pool.promise().end(), db.destroy()])
    }
  })
})
