import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { type Claim, type Dure, open } from '../../../../src/entries/index.ts'
import { postgres } from '../../../../src/entries/postgres.ts'
import { ask } from '../../../support/servers/ask.ts'
import { connect as connectTo, createDatabase, openOn } from '../../../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres } from '../../../support/servers/postgres-server.ts'

/** A call of Dure in the application's transaction. */
type Call = (tx: pg.Client) => Promise<unknown>

interface Store {
  readonly dure: Dure
  readonly schema: string
  /** Returns the claim that `start` passes to a handler. The handler runs until the test ends. */
  claimOf(start: (handle: (claim: Claim) => Promise<void>) => Promise<unknown>): Promise<Claim>
}

const ownClaims: Record<string, (store: Store, id: string) => Promise<Claim>> = {
  job: ({ dure, claimOf }, id) =>
    claimOf((handle) => Promise.all([dure.queue(id).work(handle), dure.queue(id).add(1)])),
  'keyed job': ({ dure, claimOf }, id) =>
    claimOf((handle) => Promise.all([dure.queue(id).work(handle), dure.queue(id).add(1, { key: id })])),
  step: ({ dure, claimOf }, id) =>
    claimOf((handle) => {
      const saga = dure.saga(id, (steps) => steps.step('book', handle))
      return Promise.all([saga.work(), saga.start(null, { id })])
    }),
  'later step': ({ dure, claimOf }, id) =>
    claimOf((handle) => {
      const saga = dure.saga(id, async (steps) => {
        await steps.step('quote', () => {})
        await steps.step('book', handle)
      })
      return Promise.all([saga.work(), saga.start(null, { id })])
    }),
  event: ({ dure, claimOf }, id) =>
    claimOf(async (handle) => {
      await dure.topic(id).subscribe('group', handle)
      await dure.topic(id).publish(1)
    }),
  'scheduled run': ({ dure, claimOf }, id) =>
    claimOf(async (handle) => dure.schedule(id, { everyMs: 1_000 }, handle)),
}

const confirm =
  (dure: Dure, claim: Claim): Call =>
  (tx) =>
    dure.transact((own) => own.confirm(claim), { tx })

const addUniqueJob = (schema: string, id: string, tx: pg.Client) =>
  tx.query(`select ${schema}.add_job('q', unique_key => $1)`, [id])

/** Each prepares a call that is independent of the calls with other ids. */
const calls: Record<string, (store: Store, id: string) => Promise<Call>> = {
  ...Object.fromEntries(
    Object.entries(ownClaims).map(([kind, claim]) => [
      `confirm their ${kind}`,
      async (store: Store, id: string) => confirm(store.dure, await claim(store, id)),
    ]),
  ),
  'hold a lock': async ({ dure, claimOf }, id) => {
    const holding = await claimOf((handle) => dure.lock(id, handle))
    return (tx) => dure.transact((own) => own.add(dure.queue('q'), id), { tx, holding })
  },
  'add, publish, start and send':
    async ({ dure }, id) =>
    async (tx) => {
      const saga = dure.saga('s', () => {})
      await dure.queue('q').add(1, { tx, idempotencyKey: id })
      await dure.queue('q').add(2, { tx, uniqueKey: id })
      await dure.queue('q').addMany([3, 4], { tx })
      await dure.topic('t').publish(1, { tx, idempotencyKey: id })
      await saga.start(undefined, { tx, id })
      await saga.get(id).send('paid', 1, { tx, idempotencyKey: id })
      await saga.get(id).cancel('withdrawn', { tx })
    },
  'call add_job with a unique key and confirm a step': async (store, id) => {
    const step = await ownClaims.step!(store, id)
    return (tx) => addUniqueJob(store.schema, id, tx).then(() => confirm(store.dure, step)(tx))
  },
}

describe.runIf(requirePostgres())('SQL transactions at serializable', { timeout: 60_000 }, () => {
  const server = new PostgresServer()
  let schemas = 0
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  async function setUp(): Promise<Store> {
    const schema = `s${schemas++}`
    const dure = await open({ engine: postgres({ url: server.url, schema }) })
    await dure.cursor({ timeoutMs: 30_000 })
    const ended = Promise.withResolvers<void>()
    onTestFinished(() => {
      ended.resolve()
      return dure.close()
    })
    const claimOf: Store['claimOf'] = (start) =>
      new Promise((resolve, reject) => {
        start((claim) => {
          resolve(claim)
          return ended.promise
        }).catch(reject)
      })
    return { dure, schema, claimOf }
  }

  async function connect(sql: string): Promise<pg.Client> {
    const client = new pg.Client(server.url)
    await client.connect()
    onTestFinished(() => client.end())
    await client.query(sql)
    return client
  }

  /** Returns a transaction that has taken its snapshot. */
  const begin = (level = 'serializable') => connect(`begin isolation level ${level}; select`)

  test.for(Object.entries(calls))('that %s do not abort each other', async ([, prepare]) => {
    const store = await setUp()
    const { schema } = store
    const prepared = await Promise.all(['a', 'b', 'c'].map((id) => prepare(store, id)))
    const observer = await connect(`create table ${schema}.orders (id int)`)
    const [first, second, third] = [await begin(), await begin(), await begin()]
    // The application's rows order the third before the first, so that one opposite dependency would be a cycle.
    await third.query(`select from ${schema}.orders`)
    await first.query(`insert into ${schema}.orders values (1)`)
    await prepared[0]!(first)
    await prepared[1]!(second)
    await first.query('commit')
    await prepared[2]!(third)
    await second.query('commit')
    // Predicate locks last while a concurrent transaction is open.
    const { rows } = await observer.query(`
      select distinct coalesce(indrelid, relation)::regclass::text as locked
      from pg_locks left join pg_index on indexrelid = relation and indexrelid <> '${schema}.state_not_9'::regclass
      where mode = 'SIReadLock' order by 1`)
    await third.query('commit')
    // No staged write and no confirmation changes these tables. Only a migration writes to the partial index.
    const harmless = ['orders', 'origin', 'drained', 'watcher', 'state_not_9'].map(
      (table) => `${schema}.${table}`,
    )
    expect(rows.filter(({ locked }) => !harmless.includes(locked))).toEqual([])
    expect((await observer.query(`select from ${schema}.fence`)).rowCount).toBe(0)
  })

  test("that call add_job commit while a worker starts, if serializable is the server's default", async () => {
    const url = await createDatabase(server.url, { default_transaction_isolation: 'serializable' })
    const [dure, tx] = [await openOn(url), await connectTo(url)]
    await dure.cursor({ timeoutMs: 30_000 })
    await tx.query('begin')
    await addUniqueJob('dure', 'a', tx)
    const worker = await dure.queue('q').work(() => {})
    await expect.poll(() => ask(url, 'select from dure.watcher'), { timeout: 30_000 }).not.toEqual([])
    await dure.queue('q').count()
    await worker.close()
    await addUniqueJob('dure', 'b', tx)
    await tx.query('commit')
    expect(await dure.queue('q').count()).toMatchObject({ waiting: 2 })
  })

  test("get 40001 for the application's own conflict, and keep their claim", async () => {
    const store = await setUp()
    const call = confirm(store.dure, await ownClaims.step!(store, 'a'))
    await connect(`create table ${store.schema}.orders (id int)`)
    const [winner, loser] = [await begin(), await begin()]
    for (const tx of [winner, loser])
      await tx.query(`insert into ${store.schema}.orders select count(*) from ${store.schema}.orders`)
    await winner.query('commit')
    expect(await call(loser).catch((error) => (error.cause ?? error).code)).toBe('40001')
    await loser.query('rollback; begin isolation level serializable')
    await call(loser)
    expect((await loser.query('commit')).command).toBe('COMMIT')
  })

  test('confirm without waiting for an open transaction that has locked the rows of the claim', async () => {
    const store = await setUp()
    const call = confirm(store.dure, await ownClaims.job!(store, 'a'))
    const blocker = await connect(`begin; select from ${store.schema}.entry for update`)
    const tx = await begin()
    await call(tx)
    await blocker.query('rollback')
    expect((await tx.query('commit')).command).toBe('COMMIT')
  })

  describe.each(['read committed', 'repeatable read', 'serializable'])(
    'are fenced like those at %s',
    (level) => {
      const LOST = { code: expect.stringMatching(/^(DU001|40001)$/) }

      test.for(['job', 'step'])('if another transaction confirms their %s first', async (kind) => {
        const store = await setUp()
        const call = confirm(store.dure, await ownClaims[kind]!(store, 'a'))
        const [winner, beforeDrain, afterDrain] = [await begin(level), await begin(level), await begin(level)]
        for (const tx of [winner, beforeDrain, afterDrain]) await call(tx)
        await winner.query('commit')
        await expect(beforeDrain.query('commit')).rejects.toMatchObject(LOST)
        await store.dure.keyspace('k').put('drain', 1)
        await expect(afterDrain.query('commit')).rejects.toMatchObject(LOST)
      })

      test.for([
        ['rewritten', 'update entry set version = version + 1'],
        ['deleted', 'delete from entry'],
        ['expired', `update entry set due = now() - interval '1 second'`],
      ])('if the row of their lock is %s after the snapshot', async ([, change]) => {
        const { dure, schema, claimOf } = await setUp()
        const holding = await claimOf((handle) => dure.lock('a', handle))
        const call: Call = (tx) => dure.transact((own) => own.add(dure.queue('q'), 1), { tx, holding })
        const [early, late] = [await begin(level), await begin(level)]
        await call(early)
        await connect(`set search_path = ${schema}; ${change}`)
        await expect(early.query('commit')).rejects.toMatchObject(LOST)
        await expect(call(late).then(() => late.query('commit'))).rejects.toMatchObject({
          code: expect.stringMatching(/^(lease-lost|DU001|40001)$/),
        })
      })
    },
  )
})
