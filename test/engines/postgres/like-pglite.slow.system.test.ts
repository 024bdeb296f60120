/** The same expectations of `{ tx }` on a real server and on `testDure` with PGlite. */
import { drizzle } from 'drizzle-orm/node-postgres'
import { Kysely, PostgresDialect } from 'kysely'
import pg from 'pg'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import { type Dure, open, type Queue } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { testDure } from '../../../src/entries/testing.ts'
import { newPGlite } from '../../support/servers/pglite.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'

const logger = { warn() {}, error() {} }

describe.each(requirePostgres() ? ['PostgreSQL', 'PGlite'] : ['PGlite'])('{ tx } on %s', (engine) => {
  let server: PostgresServer | undefined
  let dure: Dure
  let pool: pg.Pool
  let tx: pg.PoolClient
  let queue: Queue<number>
  let name: string
  let count = 0

  beforeAll(async () => {
    if (engine === 'PGlite') {
      const simulated = await testDure({ sql: newPGlite, logger })
      ;[dure, pool] = [simulated, simulated.sql]
    } else {
      server = new PostgresServer()
      await server.start()
      pool = new pg.Pool({ connectionString: server.url })
      dure = await open({ engine: postgres({ url: server.url }), logger })
    }
    await pool.query('create table items (n int unique initially deferred)')
  }, 120_000)
  afterAll(async () => {
    await dure.close()
    await pool.end()
    await server?.[Symbol.asyncDispose]()
  })
  beforeEach(async () => {
    name = `n${++count}`
    queue = dure.queue(name)
    tx = await pool.connect()
    await tx.query('delete from items')
  })
  afterEach(async () => {
    await tx.query('rollback')
    tx.release()
  })

  const jobs = async () => {
    const all = []
    for await (const { data } of queue.list()) all.push(data)
    return all.sort()
  }
  const items = async () => (await pool.query('select n from items order by n')).rows.map(({ n }) => n)
  const failure = (call: Promise<unknown>) =>
    call.then(
      () => 'none',
      ({ code, cause }) => [code, cause?.code].join(' ').trim(),
    )

  test.for(['commit', 'END;', '/* app */ commit and chain', 'rollback'])(
    '%s decides about a job',
    async (end) => {
      await tx.query('begin')
      await queue.add(1, { tx })
      expect(await jobs()).toEqual([])
      await tx.query(end)
      await tx.query('commit')
      expect(await jobs()).toEqual(end === 'rollback' ? [] : [1])
    },
  )

  test('a savepoint removes its writes, and recovers from an error', async () => {
    await tx.query('begin')
    await queue.add(1, { tx })
    await tx.query('savepoint a')
    await queue.add(2, { tx })
    await dure.keyspace(name).put('a', 1, { tx })
    expect(await failure(tx.query('select 1 / 0'))).toBe('22012')
    await tx.query('rollback to a')
    await queue.add(3, { tx })
    await queue.add(4)
    await tx.query('commit')
    expect(await jobs()).toEqual([1, 3, 4])
    expect((await dure.keyspace(name).get('a')).value).toBeUndefined()
  })

  test('an aborted transaction refuses writes, and its COMMIT rolls back', async () => {
    await tx.query('begin')
    await queue.add(1, { tx })
    await failure(tx.query('select 1 / $1::int', [0]))
    expect(await failure(queue.add(2, { tx }))).toBe('unavailable 25P02')
    expect((await tx.query('commit')).command).toBe('ROLLBACK')
    expect(await jobs()).toEqual([])
  })

  test('a COMMIT that fails adds nothing', async () => {
    await tx.query('begin; insert into items values (1), (1)')
    await queue.add(1, { tx })
    expect(await failure(tx.query('commit'))).toBe('23505')
    expect(await jobs()).toEqual([])
  })

  test('a pool, an idle client, and an ended or read-only transaction are refused', async () => {
    const adapter = { query: (text: string, values?: unknown[]) => tx.query(text, values) }
    const ended = await drizzle(pool).transaction(async (own) => own)
    for (const wrong of [pool, tx, adapter, ended])
      expect(await failure(queue.add(1, { tx: wrong }))).toBe('invalid')
    await tx.query('begin')
    const ending = tx.query('rollback')
    expect(await failure(queue.add(1, { tx }))).toBe('invalid')
    await ending
    await tx.query('begin read only')
    expect(await failure(queue.add(1, { tx }))).toBe('unavailable 25006')
    expect(await jobs()).toEqual([])
  })

  test('duplicates are decided at COMMIT', async () => {
    await tx.query('begin')
    await Promise.all([1, 2].map((n) => queue.add(n, { tx, idempotencyKey: 'a' })))
    await queue.add(3, { tx, idempotencyKey: 'b' })
    await queue.add(4, { idempotencyKey: 'b' })
    await tx.query('commit')
    expect(await jobs()).toEqual([1, 4])
  })

  test('a duplicate transact refuses to repeat its SQL', async () => {
    const transact = () => dure.transact((own) => own.add(queue, 1), { tx, idempotencyKey: name })
    await tx.query('begin')
    await transact()
    await tx.query('commit')
    await tx.query('begin')
    expect(await failure(transact())).toBe('not-unique')
    expect(await jobs()).toEqual([1])
  })

  test('a claim is checked at the call and at COMMIT', async () => {
    await tx.query('begin; insert into items values (1)')
    const holding = await dure.lock(name, async (lock) => {
      await dure.transact((own) => own.add(queue, 1), { tx, holding: lock })
      return lock
    })
    await dure.lock(name, () => {})
    expect(await failure(dure.transact((own) => own.add(queue, 2), { tx, holding }))).toBe('lease-lost')
    expect(await failure(tx.query('commit'))).toBe('DU001')
    expect([await items(), await jobs()]).toEqual([[], []])
  })

  test('a job can be confirmed once', async () => {
    const { promise, resolve } = Promise.withResolvers<string[]>()
    await using _worker = await queue.work(async (job) => {
      const confirm = async (times: number) => {
        await tx.query(`begin; insert into items values (${times})`)
        for (let n = 0; n < times; n++) await dure.transact((own) => own.confirm(job), { tx })
        return failure(tx.query('commit'))
      }
      resolve([await confirm(2), await confirm(1)])
    })
    await queue.add(1)
    expect(await promise).toEqual(['DU001', 'none'])
    expect(await items()).toEqual([1])
  })

  test('a write of a keyspace is visible only to its transaction, which holds the write lock', async () => {
    const space = dure.keyspace<number>(name)
    await tx.query('begin')
    const { version } = await space.put('a', 1, { tx })
    await dure.transact(async (own) => own.put(space, 'b', (await own.get(space, 'a')).value! + 1), { tx })
    expect(await failure(space.put('b', 9, { tx, ifVersion: version }))).toBe('comparison-failed')
    expect((await space.get('a')).value).toBeUndefined()
    await expect(space.put('c', 1, { timeoutMs: 2_000 })).rejects.toThrow("the store's write lock is held by")
    const waiting = space.put('c', 3)
    await tx.query('commit')
    await waiting
    expect(await space.get('a')).toMatchObject({ value: 1, version })
    expect((await space.get('b')).value).toBe(2)
  })

  test('an old snapshot can add a job, but cannot write a keyspace', async () => {
    await tx.query('begin')
    await tx.query('set transaction isolation level repeatable read; select 1')
    await queue.add(1)
    expect(await failure(queue.add(2, { tx }))).toBe('none')
    expect(await failure(dure.keyspace(name).put('a', 1, { tx }))).toBe('unavailable 40001')
  })

  test('concurrent transactions commit and roll back separately', async () => {
    const db = new Kysely<{ items: { n: number } }>({ dialect: new PostgresDialect({ pool }) })
    await Promise.allSettled(
      [1, 2, 3, 4].map((n) =>
        db.transaction().execute(async (own) => {
          await own.insertInto('items').values({ n }).execute()
          await queue.add(n, { tx: own })
          if (n % 2 === 0) throw new Error('even')
        }),
      ),
    )
    expect(await items()).toEqual([1, 3])
    expect(await jobs()).toEqual([1, 3])
  })

  test('a transaction that has only read sees later commits, and keeps its settings and savepoints', async () => {
    const read = `select count(*)::int as count, concat(current_setting('app.tenant', true)) as tenant from items`
    await tx.query('begin')
    await tx.query(`select set_config('app.tenant', $1, true)`, ['acme'])
    await tx.query('savepoint a')
    await tx.query('update items set n = 2')
    await pool.query('insert into items values (1)')
    expect((await pool.query(read)).rows).toEqual([{ count: 1, tenant: '' }])
    expect((await tx.query(read)).rows).toEqual([{ count: 1, tenant: 'acme' }])
    await tx.query('release a')
    await queue.add(1, { tx })
    await tx.query('commit')
    expect([await items(), await jobs()]).toEqual([[1], [1]])
  })

  test('a connection has its own prepared statements, and its end rolls back', async () => {
    const other = await pool.connect()
    for (const [client, n] of [
      [tx, 1],
      [other, 2],
      [tx, 1],
    ] as const)
      expect((await client.query({ name, text: `select ${n} as n` })).rows).toEqual([{ n }])
    await other.query('begin; insert into items values (1)')
    await queue.add(1, { tx: other })
    other.release(true)
    expect([await items(), await jobs()]).toEqual([[], []])
  })
})
