import type pg from 'pg'
import postgresJs from 'postgres'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { postgres as database } from '../../../../src/entries/databases.ts'
import { ask } from '../../../support/servers/ask.ts'
import { connect, createDatabase, openOn } from '../../../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres } from '../../../support/servers/postgres-server.ts'
import { failingPooler } from './failing-pooler.ts'

const PATIENT = { timeoutMs: 30_000 }

describe.runIf(requirePostgres())('the outcome of an error from PostgreSQL', { timeout: 60_000 }, () => {
  const server = new PostgresServer()
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  async function withdrawThrough(severity: 'ERROR' | 'FATAL', code: string) {
    const pooler = await failingPooler(await createDatabase(server.url))
    const accounts = (await openOn(pooler.url)).keyspace<number>('accounts')
    const { version } = await accounts.put('alice', 100, PATIENT)
    pooler.failAfter(btoa('90'), severity, code)
    const error = await accounts.put('alice', 90, { ...PATIENT, ifVersion: version }).then(
      () => undefined,
      (thrown: unknown) => thrown,
    )
    expect(pooler.isArmed).toBe(false)
    expect((await accounts.get('alice', PATIENT)).value).toBe(90)
    return error
  }

  test.for(['08P01', 'XX000'])('a commit succeeds although a pooler reports FATAL %s', async (code) => {
    expect(await withdrawThrough('FATAL', code)).toBeUndefined()
  })

  test.for(['XX000', '53100', '40003'])('a commit that ends with the error %s is unknown', async (code) => {
    expect(await withdrawThrough('ERROR', code)).toMatchObject({ outcome: 'unknown' })
  })

  test('writes that time out while the server is down have failed, and are not applied later', async () => {
    const mails = (await openOn(await createDatabase(server.url))).queue<string>('mails')
    await mails.count(PATIENT)
    await server.kill()
    // A connection that was still open might have delivered a write.
    await mails.count({ timeoutMs: 200 }).catch(() => undefined)
    const [first, patient] = [mails.add('first', { timeoutMs: 300 }), mails.add('patient', PATIENT)]
    await expect(first).rejects.toMatchObject({ outcome: 'failed' })
    await expect(mails.add('second', { timeoutMs: 300 })).rejects.toMatchObject({ outcome: 'failed' })
    await server.start()
    await patient
    expect(await mails.count(PATIENT)).toMatchObject({ waiting: 1 })
  })

  test('a commit that a constraint refuses has failed', async () => {
    const url = await createDatabase(server.url)
    const pages = (await openOn(url)).keyspace('pages')
    await pages.get('home', PATIENT)
    await ask(url, 'alter table dure.entry add check (false) not valid')
    await expect(pages.put('home', 1)).rejects.toMatchObject({ outcome: 'failed' })
  })

  test("a write in a transaction is unknown after the driver's own timeout, because COMMIT applies it", async () => {
    const url = await createDatabase(server.url)
    const mails = (await openOn(url)).queue('mails')
    await mails.count(PATIENT)
    const [blocker, client] = [await connect(url), await connect(url)]
    await blocker.query('begin; lock table dure.staged')
    await client.query('begin')
    const tx = {
      query: (text: string, values: unknown[] = []) => {
        const config = { text, values, ...(text.includes('.stage_9(') && { query_timeout: 100 }) }
        return client.query(config as pg.QueryConfig)
      },
    }
    await expect(mails.add('hello', { tx })).rejects.toMatchObject({ outcome: 'unknown' })
    await blocker.query('rollback')
    await client.query('commit')
    expect(await mails.count()).toMatchObject({ waiting: 1 })
  })

  test('a write in a transaction of postgres.js has failed only if the server refused it', async () => {
    const url = await createDatabase(server.url)
    const pooler = await failingPooler(url)
    const mails = (await openOn(url)).queue('mails')
    await mails.count(PATIENT)
    const add = async (begin: string) => {
      const sql = postgresJs(pooler.url, { max: 1 })
      onTestFinished(() => sql.end({ timeout: 0 }))
      await sql.unsafe(begin)
      const query = async (text: string, values: unknown[] = []) => ({
        rows: await sql.unsafe(text, values as string[]),
      })
      return mails.add('hello', { tx: { query } })
    }
    await expect(add('begin read only')).rejects.toMatchObject({ outcome: 'failed' })
    pooler.failAfter('"operations"', 'FATAL', 'XX000')
    await expect(add('begin')).rejects.toMatchObject({ outcome: 'unknown' })
  })

  test.for(['08P01', 'XX000'])("an application's COMMIT that ends with FATAL %s is unknown", async (code) => {
    const url = await createDatabase(server.url)
    const pooler = await failingPooler(url)
    const shop = database(pooler.url)
    onTestFinished(() => shop.close())
    pooler.failAfter('commit', 'FATAL', code)
    await expect(shop.transaction((sql) => sql.query('create table orders ()'))).rejects.toMatchObject({
      outcome: 'unknown',
    })
    expect(await ask(url, 'select from orders')).toEqual([])
  })

  test.for(['prepare transaction', 'commit prepared'])(
    'two-phase commit reports the truth if the response to %s is lost',
    async (statement) => {
      const urls = [await createDatabase(server.url), await createDatabase(server.url)] as const
      for (const url of urls) await ask(url, 'create table orders ()')
      const pooler = await failingPooler(urls[0])
      const [shop, bank] = [database(pooler.url), database(urls[1])]
      onTestFinished(async () => void (await Promise.all([shop.close(), bank.close()])))
      const both = (await openOn(await createDatabase(server.url))).databases({ shop, bank })
      pooler.failAfter(statement, 'FATAL', 'XX000')
      const insert = 'insert into orders default values'
      const ended = both.transact((db) => Promise.all([db.shop.query(insert), db.bank.query(insert)]))
      const isCommitted = statement === 'commit prepared'
      if (isCommitted) await ended
      else await expect(ended).rejects.toMatchObject({ outcome: 'failed' })
      expect(pooler.isArmed).toBe(false)
      for (const url of urls) expect(await ask(url, 'select from orders')).toHaveLength(Number(isCommitted))
    },
  )

  test('a store whose rows are hidden by row-level security is refused, and not empty', async () => {
    const url = await createDatabase(server.url)
    await (await openOn(url)).keyspace('pages').put('home', 1, PATIENT)
    await ask(
      url,
      `create role reader login; grant usage on schema dure to reader; grant all on all tables in schema dure to reader;
      alter table dure.entry enable row level security`,
    )
    const pages = (await openOn(url.replace('app@', 'reader@'))).keyspace('pages')
    await expect(pages.get('home')).rejects.toThrow('row-level security hides all rows')
  })
})
