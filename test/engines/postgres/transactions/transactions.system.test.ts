import { randomUUID } from 'node:crypto'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { postgres as database } from '../../../../src/entries/databases.ts'
import { type Claim, type Dure, open, type Topic } from '../../../../src/entries/index.ts'
import { postgres } from '../../../../src/entries/postgres.ts'
import { PostgresServer, requirePostgres } from '../../../support/servers/postgres-server.ts'

const POLL = { timeout: 30_000 }

describe.runIf(requirePostgres())('application transactions on PostgreSQL', { timeout: 60_000 }, () => {
  const server = new PostgresServer()
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  const newSchema = () => `s${randomUUID().slice(0, 8)}`

  async function openStore(schema = newSchema()): Promise<Dure> {
    const dure = await open({ engine: postgres({ url: server.url, schema }) })
    onTestFinished(() => dure.close())
    await dure.store.cursor()
    return dure
  }

  async function connect(begin?: string): Promise<pg.Client> {
    const client = new pg.Client({ connectionString: server.url, application_name: 'shop' })
    await client.connect()
    onTestFinished(() => client.end())
    if (begin !== undefined) await client.query(begin)
    return client
  }

  const selectValue = async (client: pg.Client, query: string) =>
    (await client.query({ text: query, rowMode: 'array' })).rows[0]![0]

  /** Opens a transaction that holds the store's lock. */
  async function holdLock(dure: Dure): Promise<pg.Client> {
    const tx = await connect('begin')
    await dure.transact((own) => own.put(dure.keyspace('held'), 'a', 1), { tx })
    return tx
  }

  test.for(['a job', 'a key'])(
    'a duplicate transaction that writes %s refuses to repeat its SQL',
    async (what) => {
      const dure = await openStore()
      const transact = (tx: pg.Client) =>
        dure.transact(
          (own) => {
            if (what === 'a job') own.add(dure.queue('receipts'), 750)
            else own.put(dure.keyspace('receipts'), 'a', 750)
            return 'billed'
          },
          { tx, idempotencyKey: 'bill' },
        )
      const ledger = newSchema()
      const client = await connect(`create table ${ledger} (cents int)`)
      const bill = async () => {
        const tx = await connect(`begin; insert into ${ledger} values (750)`)
        const outcome = await transact(tx).catch(({ code }) => code)
        // A duplicate has aborted the transaction.
        await tx.query('commit')
        return outcome
      }
      expect((await Promise.all([bill(), bill()])).sort()).toEqual(['billed', 'not-unique'])
      expect(await bill()).toBe('not-unique')
      expect(await selectValue(client, `select count(*)::int from ${ledger}`)).toBe(1)
      await expect(transact(await connect('begin'))).rejects.toMatchObject({
        code: 'not-unique',
        isDuplicate: true,
      })
    },
  )

  test('a key that one SQL transaction uses twice is not taken for a committed one', async () => {
    const dure = await openStore()
    const once = { tx: await connect('begin'), idempotencyKey: 'transfer' }
    await dure.transact(() => 'debit', once)
    await expect(dure.transact(() => 'credit', once)).rejects.toMatchObject({ code: 'invalid' })
    await once.tx.query('rollback')
  })

  describe("waiting for the store's lock", () => {
    test('concurrent transactions on one key all commit', async () => {
      const dure = await openStore()
      const stock = dure.keyspace<number>('stock')
      const increment = async (tx?: pg.Client) => {
        await tx?.query('begin')
        await dure.transact(
          async (own) => own.put(stock, 'a', ((await own.get(stock, 'a')).value ?? 0) + 1),
          {
            tx,
            timeoutMs: 30_000,
          },
        )
        await tx?.query('commit')
      }
      const clients = await Promise.all(Array.from({ length: 6 }, () => connect()))
      await Promise.all(
        [...clients, undefined, undefined].map((tx) => increment(tx).then(() => increment(tx))),
      )
      expect((await stock.get('a')).value).toBe(16)
    })

    test('a write without tx behind its own transaction fails, and names that session', async () => {
      const dure = await openStore()
      const tx = await holdLock(dure)
      const pid = await selectValue(tx, 'select pg_backend_pid()')
      const mails = dure.queue('mails')
      await expect(mails.add(1, { timeoutMs: 1_500 })).rejects.toMatchObject({
        code: 'timeout',
        outcome: 'failed',
        message: expect.stringMatching(
          `pid ${pid} \\(application_name "shop", idle in transaction, transaction open for [\\d.]+ s\\).*pass it as \`tx\``,
        ),
      })
      await tx.query('commit')
      await mails.add(2)
      expect(await mails.count()).toMatchObject({ waiting: 1 })
    })

    test('dure.lock names the session that blocks the store', async () => {
      const dure = await openStore()
      const tx = await holdLock(dure)
      // The first call is still opening its claim session when it times out. The second one has failed commits.
      for (const _ of [1, 2]) {
        await expect(dure.lock('door', () => 1, { waitMs: 2_000 })).rejects.toMatchObject({
          code: 'timeout',
          message: expect.stringMatching(/the lock "door" within 2000 ms: .*application_name "shop"/),
        })
        await tx.query('rollback')
        await dure.lock('door', () => 1)
        await tx.query('begin')
        await dure.transact((own) => own.put(dure.keyspace('held'), 'a', 1), { tx })
      }
      await tx.query('rollback')
    })

    test('a transaction that times out stays usable, and keeps its own lock_timeout', async () => {
      const dure = await openStore()
      const holder = await holdLock(dure)
      const tx = await connect("begin; set local lock_timeout = '77s'")
      const write = (timeoutMs: number) =>
        dure.transact((own) => own.put(dure.keyspace('k'), 'a', 1), { tx, timeoutMs })
      await expect(write(1_500)).rejects.toMatchObject({
        code: 'timeout',
        outcome: 'failed',
        message: expect.stringContaining('application_name "shop"'),
      })
      expect(await selectValue(tx, 'show lock_timeout')).toBe('77s')
      await Promise.all([write(30_000), holder.query('select pg_sleep(0.1); commit')])
      expect(await selectValue(tx, 'show lock_timeout')).toBe('77s')
      await tx.query('commit')
      expect(await selectValue(tx, 'show lock_timeout')).toBe('0')
    })

    test('blocked writers share one session, while reads and leases continue', async () => {
      const dure = await openStore()
      const keys = dure.keyspace<number>('k')
      const admin = await connect()
      await keys.put('a', 1)
      await keys.put('soon', 1, { ttlMs: 300 })
      const lease = await dure.store.lease({ ttlMs: 3_000 })
      const holder = await holdLock(dure)
      const patient = keys.put('b', 1, { timeoutMs: 50_000 })
      let mostWaiting = 0
      for (let i = 0; i < 60; i++) {
        const options = i % 2 === 0 ? { timeoutMs: 60 } : { signal: AbortSignal.timeout(60) }
        await expect(keys.put('a', 2, options)).rejects.toThrow()
        expect((await keys.get('a')).value).toBe(1)
        const waiting = await selectValue(admin, 'select count(*)::int from pg_locks where not granted')
        mostWaiting = Math.max(mostWaiting, waiting)
      }
      expect(mostWaiting).toBe(1)
      expect(lease.signal.aborted).toBe(false)
      await holder.query('rollback')
      await patient
    })

    test('a two-phase transaction that would hold the lock while prepared is refused', async () => {
      const dure = await openStore()
      await using both = dure.databases({ shop: database(server.url), bank: database(server.url) })
      const keys = dure.keyspace('k')
      const written = both.transact(async ({ shop, bank }) => {
        await bank.query('select 1')
        await dure.transact((tx) => tx.put(keys, 'a', 1), { tx: shop })
      })
      await expect(written).rejects.toMatchObject({ code: 'unsupported', outcome: 'failed' })
      expect((await keys.get('a')).exists).toBe(false)
    })
  })

  async function eventsOf<Data>(topic: Topic<Data>): Promise<Data[]> {
    const events: Data[] = []
    for await (const { data } of topic.read({ follow: false })) events.push(data)
    return events
  }

  const locksOf = (tx: pg.Client) =>
    selectValue(
      tx,
      "select count(*)::int from pg_locks where locktype = 'advisory' and pid = pg_backend_pid()",
    )

  /** Stages writes through a store that closes before the COMMIT, so that no process follows the transaction. */
  async function commitOrphan(schema: string, write: (dure: Dure, tx: pg.Client) => Promise<unknown>) {
    const dure = await openStore(schema)
    const tx = await connect('begin')
    await write(dure, tx)
    await dure.close()
    await tx.query('commit')
  }

  describe('adding, publishing and starting', () => {
    test.for(['read committed', 'repeatable read', 'serializable'])('take no lock at %s', async (level) => {
      const dure = await openStore()
      const [mails, orders, trip] = [dure.queue('mails'), dure.topic('orders'), dure.saga('trip', () => 1)]
      const tx = await connect(`begin isolation level ${level}; select 1; set constraints all immediate`)
      await orders.publish('before')
      await mails.add(1, { tx })
      await mails.addMany([2, 3, 3], { tx, idempotencyKey: String })
      await orders.publish('a', { tx, idempotencyKey: 'a' })
      await trip.start(undefined, { id: 'one', tx })
      await dure.transact(
        (own) => {
          own.add(mails, 3, { idempotencyKey: '3' })
          for (const data of ['b', 'a', 'c', 'd'])
            own.publish(orders, data, data < 'd' ? { idempotencyKey: data } : {})
          own.publish(orders, 'e')
          own.start(trip, undefined, { id: 'one' })
        },
        { tx },
      )
      expect(await locksOf(tx)).toBe(0)
      await orders.publish('during')
      expect(await mails.count()).toMatchObject({ waiting: 0 })
      await tx.query('commit')
      expect(await eventsOf(orders)).toEqual(['before', 'during', 'a', 'b', 'c', 'd', 'e'])
      expect(await mails.count()).toMatchObject({ waiting: 3 })
      expect(await trip.get('one').state()).toBeDefined()
    })

    test('of two open transactions with one idempotency key, neither waits, and the first to commit wins', async () => {
      const dure = await openStore()
      const orders = dure.topic('orders')
      const [first, second] = [await connect('begin'), await connect('begin')]
      await orders.publish('first', { tx: first, idempotencyKey: 'a' })
      await orders.publish('second', { tx: second, idempotencyKey: 'a' })
      await second.query('commit')
      expect(await eventsOf(orders)).toEqual(['second'])
      await first.query('commit')
      expect(await eventsOf(orders)).toEqual(['second'])
    })

    test('keep their order around a transaction that takes the lock, and follow savepoints', async () => {
      const dure = await openStore()
      const orders = dure.topic('orders')
      const tx = await connect('begin')
      const publishLocked = (data: string) =>
        dure.transact(
          (own) => {
            own.put(dure.keyspace('k'), 'a', 1)
            own.publish(orders, data)
          },
          { tx },
        )
      await orders.publish('a', { tx })
      await tx.query('savepoint one')
      await orders.publish('undone', { tx })
      await publishLocked('undone too')
      await tx.query('rollback to one')
      expect(await locksOf(tx)).toBe(0)
      await publishLocked('b')
      await orders.publish('c', { tx })
      await tx.query('commit')
      await orders.publish('d')
      expect(await eventsOf(orders)).toEqual(['a', 'b', 'c', 'd'])
    })

    test('commit with a two-phase transaction', async () => {
      const dure = await openStore()
      await using both = dure.databases({ shop: database(server.url), bank: database(server.url) })
      const mails = dure.queue('mails')
      await both.transact(async ({ shop, bank }) => {
        await bank.query('select 1')
        await mails.add(1, { tx: shop })
      })
      await expect.poll(() => mails.count(), POLL).toMatchObject({ waiting: 1 })
    })

    test('are visible to the next read of any process', async () => {
      const schema = newSchema()
      const reader = await openStore(schema)
      await commitOrphan(schema, (dure, tx) => dure.saga('trip', () => 1).start(undefined, { id: 'a', tx }))
      expect(
        await reader
          .saga('trip', () => 1)
          .get('a')
          .state(),
      ).toBeDefined()
      // This backlog is drained in several steps.
      await commitOrphan(schema, (dure, tx) => dure.queue('mails').addMany(Array(4_500).fill(1), { tx }))
      expect(await reader.queue('mails').count({ timeoutMs: 50_000 })).toMatchObject({ waiting: 4_500 })
    })

    test('do not make reads of other keys wait for the lock', async () => {
      const dure = await openStore()
      const keys = dure.keyspace('k')
      const holder = await holdLock(dure)
      const tx = await connect('begin')
      await dure.queue('mails').add(1, { tx })
      await tx.query('commit')
      expect((await keys.get('a')).exists).toBe(false)
      expect(await dure.queue('other').count()).toMatchObject({ waiting: 0 })
      await holder.query('rollback')
      expect(await dure.queue('mails').count()).toMatchObject({ waiting: 1 })
    })

    test('reach an idle worker when the adding process is gone', async () => {
      const schema = newSchema()
      await (await openStore(schema)).close()
      await using idle = await open({ engine: postgres({ url: server.url, schema }) })
      const handled: unknown[] = []
      await using _worker = await idle.queue('mails').work(({ data }) => void handled.push(data))
      await commitOrphan(schema, (dure, tx) => dure.queue('mails').add('hello', { tx }))
      await expect.poll(() => handled, POLL).toEqual(['hello'])
    })

    test('are applied by the adding process, without the help of expiry', async () => {
      const schema = newSchema()
      const dure = await openStore(schema)
      const tx = await connect('begin')
      await dure.queue('mails').add(1, { tx })
      await tx.query(`delete from ${schema}.lease; commit`)
      await expect.poll(() => selectValue(tx, `select count(*)::int from ${schema}.entry`), POLL).toBe(1)
    })

    test('a write that cannot be applied is kept and reported, and blocks no other', async () => {
      const schema = newSchema()
      const dure = await openStore(schema)
      const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
      onTestFinished(() => warn.mockRestore())
      const orders = dure.topic('orders')
      const tx = await connect(`alter table ${schema}.entry add check (position('poison' in value) = 0)`)
      await tx.query('begin')
      for (const data of ['a', 'poison', 'b']) await orders.publish(data, { tx })
      await tx.query('commit')
      expect(await eventsOf(orders)).toEqual(['a', 'b'])
      expect(await selectValue(tx, `select error from ${schema}.staged_failure`)).toMatch('check constraint')
      expect(warn).toHaveBeenCalledExactlyOnceWith(
        expect.stringContaining('staged_failure'),
        expect.anything(),
      )
    })
  })

  describe('confirming', () => {
    test('takes the lock only during COMMIT, and only one of two confirmations commits', async () => {
      const schema = newSchema()
      const dure = await openStore(schema)
      const [orders, shipped] = [dure.topic('orders'), dure.topic('shipped')]
      const [first, second, third] = [await connect(), await connect(), await connect()]
      await first.query(`create table ${schema}.handled (name text)`)
      // A published table needs a replica identity for its deletes.
      await first.query(`create publication ${schema} for table ${schema}.staged, ${schema}.fence`)
      await orders.publish('tea')
      const seen = Promise.withResolvers<unknown[]>()
      await using _member = await orders.subscribe('stock', async (event) => {
        const confirm = async (tx: pg.Client, name: string) => {
          await tx.query(`begin; insert into ${schema}.handled values ('${name}')`)
          await dure.transact(
            (own) => {
              own.confirm(event)
              own.publish(shipped, name)
            },
            { tx },
          )
        }
        const codeOf = (error: { code: string }) => error.code
        await confirm(first, 'first')
        await second.query('set session_replication_role = replica')
        await confirm(second, 'second')
        const locks = [await locksOf(first), await locksOf(second)]
        await first.query('commit')
        seen.resolve([
          locks,
          await second.query('commit').catch(codeOf),
          await confirm(third, 'third').catch(codeOf),
        ])
      })
      expect(await seen.promise).toEqual([[0, 0], 'DU001', 'lease-lost'])
      expect((await first.query(`select name from ${schema}.handled`)).rows).toEqual([{ name: 'first' }])
      expect(await eventsOf(shipped)).toEqual(['first'])
      expect(await selectValue(first, `select count(*)::int from ${schema}.fence`)).toBe(0)
    })

    test('COMMIT fails if a lock in `holding` was released, or if the wait for the store times out', async () => {
      const dure = await openStore()
      const mails = dure.queue('mails')
      const tx = await connect()
      const add = async (holding: Claim) => {
        await tx.query('begin')
        await dure.transact((own) => own.add(mails, 1), { tx, holding, timeoutMs: 1_500 })
      }
      await dure.lock('door', add)
      await expect(tx.query('commit')).rejects.toMatchObject({ code: 'DU001' })
      await dure.lock('door', async (lock) => {
        await add(lock)
        const holder = await holdLock(dure)
        await expect(tx.query('commit')).rejects.toThrow('application_name "shop"')
        await holder.query('rollback')
        await add(lock)
        await expect(tx.query("prepare transaction 'held'")).rejects.toMatchObject({ code: '0A000' })
      })
      expect(await mails.count()).toMatchObject({ waiting: 0 })
    })
  })

  describe("statements on the application's client", () => {
    test('are refused if its query method returns or expects something else', async () => {
      const dure = await openStore()
      const client = await connect('begin')
      const mails = dure.queue('mails')
      const returnsArray = async (text: string, values?: unknown[]) => (await client.query(text, values)).rows
      const expectsPlan = async (plan: object) => 'sql' in plan
      for (const query of [returnsArray, expectsPlan])
        await expect(mails.add(1, { tx: { query } as never })).rejects.toMatchObject({ code: 'invalid' })
      await client.query('commit')
      expect(await mails.count()).toMatchObject({ waiting: 0 })
    })

    test('run one at a time', async () => {
      const dure = await openStore()
      const client = await connect('begin')
      let [running, mostRunning] = [0, 0]
      const tx = {
        query(text: string, values?: unknown[]) {
          mostRunning = Math.max(mostRunning, ++running)
          return client.query(text, values).finally(() => running--)
        },
      }
      const [mails, keys] = [dure.queue('mails'), dure.keyspace('k')]
      await dure.transact(
        async (own) => {
          for (const key of ['a', 'b', 'c']) own.add(mails, key, { idempotencyKey: key })
          await Promise.all([own.get(keys, 'a'), own.get(keys, 'b'), own.list(keys)])
        },
        { tx },
      )
      await Promise.all([1, 2, 3].map((data) => mails.add(data, { tx })))
      await client.query('commit')
      expect(mostRunning).toBe(1)
      expect(await mails.count()).toMatchObject({ waiting: 6 })
    })

    test.for([true, false])(
      'write nothing after a ROLLBACK has overtaken them (status: %s)',
      async (hasStatus) => {
        const dure = await openStore()
        const client = await connect('begin')
        const mails = dure.queue('mails')
        let isFirst = true
        const tx = {
          ...(hasStatus && { getTransactionStatus: () => 'T' }),
          async query(text: string, values?: unknown[]) {
            const result = await client.query(text, values)
            if (isFirst) await client.query('rollback')
            isFirst = false
            return result
          },
        }
        const added = await Promise.allSettled([1, 2, 3].map((data) => mails.add(data, { tx })))
        expect(added.slice(1)).toMatchObject([
          { reason: { code: 'invalid' } },
          { reason: { code: 'invalid' } },
        ])
        expect(await mails.count()).toMatchObject({ waiting: 0 })
      },
    )
  })
})
