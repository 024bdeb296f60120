import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { grantsSql } from '../../../../src/engines/postgres/schema/grants.ts'
import { migrationScript } from '../../../../src/engines/postgres/schema/migration.ts'
import { catalogNameOf } from '../../../../src/engines/postgres/schema/store-schemas.ts'
import { sealSql, unsealSql } from '../../../../src/engines/postgres/seal.ts'
import { openStores } from '../../../../src/entries/postgres.ts'
import { ask } from '../../../support/servers/ask.ts'
import { keyOf, openTestStores, setup } from '../../../support/servers/open-test-stores.ts'
import { requirePooler, startPooler } from '../../../support/servers/pooler.ts'
import { connect, createDatabase } from '../../../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres } from '../../../support/servers/postgres-server.ts'

const SCHEMAS = ['dure_0', 'dure_1', 'dure_2']
const OTHERS = SCHEMAS.slice(1)
const PATIENTLY = { timeout: 40_000 }

/** Starts a worker in each store, and observes the expiry polls. */
async function startIdle(url: string) {
  const query = vi.spyOn(pg.Client.prototype, 'query')
  onTestFinished(() => query.mockRestore())
  const stores = await openTestStores({ a: url }, { count: SCHEMAS.length, livenessTimeoutMs: 600_000 })
  const handled: string[] = []
  await stores.each(({ mails }) => mails.work(({ data }) => void handled.push(data)))
  /** The schemas of each poll so far. */
  const polls = (): string[][] =>
    query.mock.calls.map(([statement]) => {
      const { text = '', values } = statement as unknown as Partial<pg.QueryConfig>
      return text.includes('.poll_stores(')
        ? values![0].toSorted()
        : (text.match(/\w+(?="\.poll_expiry\(\$)/) ?? [])
    })
  /** Waits for three shared polls in a row of exactly these schemas, without a separate poll of any in between. */
  const expectShared = async (schemas: readonly string[]): Promise<void> => {
    query.mockClear()
    const latest = (): string[][] =>
      polls()
        .filter((names) => names.some((name) => schemas.includes(name)))
        .slice(-3)
    await expect.poll(latest, PATIENTLY).toEqual([schemas, schemas, schemas])
  }
  return { handled, expectShared }
}

describe.runIf(requirePostgres())('the idle stores of a server', { timeout: 120_000 }, () => {
  let server: PostgresServer
  beforeAll(async () => {
    await (server = new PostgresServer('fsync = off\n')).start()
    await (await openStores({ servers: { a: server.url }, count: SCHEMAS.length, setup })).close()
    const grants = [...SCHEMAS, catalogNameOf('dure')].map((schema) => grantsSql(schema, 'worker'))
    await ask(server.url, `create role worker login; ${grants.join('')}`)
  }, 120_000)
  afterAll(() => server[Symbol.asyncDispose]())

  test('share one poll, which finds the staged jobs and expired leases of each', async () => {
    const { handled, expectShared } = await startIdle(server.url)
    await expectShared(SCHEMAS)
    await ask(server.url, `select dure_1.add_job('mails', '"quiet"', wake_workers => false)`)
    await ask(server.url, `select dure_2.grant_lease_9('700 milliseconds')`)
    await expect.poll(() => handled, PATIENTLY).toEqual(['quiet'])
    await expect
      .poll(() => ask(server.url, `select from dure_2.lease where ttl < '1 second'`), PATIENTLY)
      .toEqual([])
  })

  test.runIf(requirePooler())('share one poll through a pooler', async () => {
    const cleanup = new AsyncDisposableStack()
    onTestFinished(() => cleanup.disposeAsync())
    const { expectShared } = await startIdle(await startPooler(server.url, cleanup))
    await expectShared(SCHEMAS)
  })

  test('a later call does not overtake the first each', async () => {
    const stores = await openTestStores({ a: await createDatabase(server.url) }, { count: 10 })
    const key = keyOf(stores, 9)
    await Promise.all([stores.each(({ mails }) => mails.add('first')), stores.on(key).mails.add('second')])
    const jobs: unknown[] = []
    for await (const { data } of stores.on(key).mails.list()) jobs.push(data)
    expect(jobs).toEqual(['first', 'second'])
  })

  test('close leaves no worker behind that has waited for its turn', async () => {
    const timerCount = (): number =>
      process.getActiveResourcesInfo().filter((kind) => kind === 'Timeout').length
    const before = timerCount()
    const url = await createDatabase(server.url)
    const stores = await openTestStores({ a: url }, { count: 10 })
    await stores.each(({ mails }) => mails.count())
    const started: number[] = []
    const starting = stores.each(({ mails }, { number }) => {
      started.push(number)
      return mails.work(() => {})
    })
    expect(started).toHaveLength(10)
    const [, closed] = await Promise.allSettled([starting, stores.close()])
    expect(closed.status).toBe('fulfilled')
    const sessions = `select from pg_stat_activity
      where datname = current_database() and backend_type = 'client backend' and pid <> pg_backend_pid()`
    await expect.poll(() => ask(url, sessions), PATIENTLY).toEqual([])
    // The test runner has a few timers too. A worker that is left behind would have one for each store.
    await expect.poll(timerCount, PATIENTLY).toBeLessThan(before + 5)
  })

  // Store 0 is the one whose procedure polls all stores.
  test.each([
    ['sealed', sealSql({ schema: 'dure_0', message: 'sealed' }, 30_000), unsealSql('dure_0')],
    ['missing', 'alter schema dure_0 rename to gone', 'alter schema gone rename to dure_0'],
    ['forbidden', 'revoke usage on schema dure_0 from worker', 'grant usage on schema dure_0 to worker'],
    [
      'locked by a migration',
      `begin; lock table dure_0.expirer; ${migrationScript('dure_0', undefined)}`,
      'commit',
    ],
  ])('keep sharing while one is %s, which joins them again afterwards', async (_, cause, repair) => {
    const { expectShared } = await startIdle(server.url.replace('app@', 'worker@'))
    const administrator = await connect(server.url)
    await expectShared(SCHEMAS)
    await administrator.query(cause)
    await expectShared(OTHERS)
    await administrator.query(repair)
    await expectShared(SCHEMAS)
  })
})
