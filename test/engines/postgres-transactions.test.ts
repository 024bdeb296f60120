import { randomUUID } from 'node:crypto'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { postgres as database } from '../../src/entries/databases.ts'
import { type Dure, open } from '../../src/entries/index.ts'
import { postgres } from '../../src/entries/postgres.ts'
import { PostgresServer, requirePostgres } from './postgres-server.ts'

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

  describe("statements on the application's client", () => {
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

    test('write nothing once a ROLLBACK has overtaken them', async () => {
      const dure = await openStore()
      const client = await connect('begin')
      const mails = dure.queue('mails')
      let isFirst = true
      const tx = {
        async query(text: string, values?: unknown[]) {
          const result = await client.query(text, values)
          if (isFirst) await client.query('rollback')
          isFirst = false
          return result
        },
      }
      const added = await Promise.allSettled([1, 2, 3].map((data) => mails.add(data, { tx })))
      expect(added.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'rejected'])
      expect(await mails.count()).toMatchObject({ waiting: 0 })
    })
  })
})
