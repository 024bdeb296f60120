import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { migrationScript } from '../../../../src/engines/postgres/schema/migration.ts'
import { createOldSchema } from '../../../support/releases/old-schemas.ts'
import { ask } from '../../../support/servers/ask.ts'
import { migrateSchema } from '../../../support/servers/migrate-schema.ts'
import { connect, createDatabase, openOn } from '../../../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres } from '../../../support/servers/postgres-server.ts'

const PATIENT = { timeoutMs: 30_000 }
const POLL = { timeout: 30_000 }

/** Each query returns the statements of a script that administrators run after an import. */
const sequenceResets = {
  "its table's highest id": `select format('select setval(%L, coalesce(max(%I), 1)) from %s', name, attname, attrelid::regclass) as sql
    from pg_attribute, pg_get_serial_sequence(attrelid::regclass::text, attname) as name where attidentity <> ''`,
  'its start': `select format('alter sequence %s restart', seqrelid::regclass) as sql from pg_sequence`,
}

/** The same for the clean-up between two tests. */
const cleanUps = {
  truncate: `select format('truncate %s restart identity cascade', string_agg(relid::regclass::text, ',')) as sql from pg_stat_user_tables`,
  delete: `select string_agg(format('delete from %s', relid::regclass), ';') as sql from pg_stat_user_tables`,
}

async function runScript(url: string, query: string): Promise<void> {
  // A statement that locks several tables can lose a deadlock with a commit.
  for (const { sql } of await ask(url, query)) await vi.waitFor(() => ask(url, sql as string), POLL)
}

describe.runIf(requirePostgres())('scripts that reset a PostgreSQL database', { timeout: 90_000 }, () => {
  const server = new PostgresServer('fsync = off\n')
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())
  beforeEach(() => {
    const warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => warning.mockRestore())
  })

  /** A store whose watermark has passed the first ids of `staged`. */
  async function usedStore() {
    const url = await createDatabase(server.url)
    const [dure, tx] = [await openOn(url), await connect(url)]
    const mails = dure.queue('mails')
    const add = async (): Promise<void> => {
      await tx.query('begin')
      await mails.add(1, { tx, ...PATIENT })
      await tx.query('commit')
    }
    await add()
    let added = 1
    while ((await ask(url, 'select from dure.drained where id > 20')).length === 0) {
      for (let i = 0; i < 20; i++, added++) await add()
      await mails.count()
    }
    return { url, dure, tx, mails, add, added }
  }

  test.for(Object.entries(sequenceResets))(
    'no job is lost if each sequence is set to %s',
    async ([, query]) => {
      const { url, tx, mails, add, added } = await usedStore()
      await runScript(url, query)
      await tx.query(`select dure.add_job('mails', '1')`)
      await runScript(url, query)
      await add()
      expect(await mails.count()).toMatchObject({ waiting: added + 2 })
    },
  )

  test.for(Object.entries(sequenceResets))(
    'fencing tokens grow if each sequence is set to %s',
    async ([, query]) => {
      const url = await createDatabase(server.url)
      const dure = await openOn(url)
      const lease = () => dure.lease({ ttlMs: 30_000, ...PATIENT })
      await lease()
      const released = await lease()
      await released.release()
      await runScript(url, query)
      const tokens = (await Promise.all(Array.from({ length: 8 }, lease))).map(({ token }) => token)
      expect(Math.min(...tokens)).toBeGreaterThan(released.token)
    },
  )

  test('the clean-up finds a staged row below the watermark', async () => {
    const { url, dure, mails, added } = await usedStore()
    await ask(
      url,
      `select dure.add_job('mails', '1', wake_workers => false); insert into dure.staged
      overriding system value select 1, cost, keys, requests from dure.staged; delete from dure.staged where id > 1;
      update dure.moment set at = at - interval '2 minutes';
      update dure.swept set cleaned_at = cleaned_at - interval '2 minutes'`,
    )
    await dure.keyspace('pages').put('home', 1)
    expect(await mails.count()).toMatchObject({ waiting: added + 1 })
  })

  test.for(Object.entries(cleanUps))(
    'after %s, a running application has an empty store',
    async ([, query]) => {
      const url = await createDatabase(server.url)
      const [dure, tx] = [await openOn(url), await connect(url)]
      const [mails, pages] = [dure.queue<number>('mails'), dure.keyspace<number>('pages')]
      const order = dure.saga('order', async (steps, input: number) => steps.step('double', () => 2 * input))
      const handled: number[] = []
      await mails.work(({ data }) => void handled.push(data))
      await order.work()
      let version = 0
      for (let round = 0; round < 3; round++) {
        await tx.query('begin')
        await mails.add(round, { tx, ...PATIENT })
        await tx.query('commit')
        await expect.poll(() => handled, POLL).toContain(round)
        expect(await (await order.start(round, { id: 'same' })).result({ waitMs: 30_000 })).toBe(2 * round)
        expect((await pages.get('home')).exists).toBe(false)
        const written = await dure.lock('pages', () => pages.put('home', round))
        expect(written.version).toBeGreaterThan(version)
        version = written.version
        await runScript(url, query)
      }
      expect(await dure.health()).not.toHaveProperty('warning')
    },
  )

  test('a cursor is available at once in truncated tables', async () => {
    const url = await createDatabase(server.url)
    const dure = await openOn(url)
    const before = await dure.cursor(PATIENT)
    await runScript(url, cleanUps.truncate)
    expect(await dure.cursor()).not.toEqual(before)
  })

  test('a subscriber whose group was truncated stops without an unhandled rejection', async () => {
    const url = await createDatabase(server.url)
    const dure = await openOn(url)
    const orders = dure.topic<string>('orders')
    const handled: string[] = []
    const subscribe = () => orders.subscribe('billing', ({ data }) => void handled.push(data))
    await subscribe()
    await orders.publish('before', PATIENT)
    await expect.poll(() => handled, POLL).toEqual(['before'])
    await runScript(url, cleanUps.truncate)
    await orders.publish('lost', PATIENT)
    await expect.poll(async () => (await dure.health()).isHealthy, POLL).toBe(false)
    await subscribe()
    await orders.publish('after')
    await expect.poll(() => handled, POLL).toContain('after')
  })

  test('a migration adds primary keys, but does not wait for a transaction that has read the tables', async () => {
    const url = await createDatabase(server.url)
    await createOldSchema(url, 'd0fd73ef')
    const withoutKey = async () =>
      (
        await ask(
          url,
          `select relname from pg_class where relnamespace = 'dure'::regnamespace and relkind = 'r'
            and not exists (select from pg_index where indrelid = pg_class.oid and indisprimary) order by 1`,
        )
      ).map(({ relname }) => relname)
    const tx = await connect(url)
    await tx.query('begin; select from dure.state')
    await migrateSchema(url)
    const dure = await openOn(url)
    expect(await withoutKey()).toEqual(['moment', 'origin', 'state'])
    await dure.queue('mails').add(1, { tx })
    await tx.query('commit')
    await ask(url, migrationScript('dure', undefined))
    expect(await withoutKey()).toEqual(['origin'])
    expect(await dure.queue('mails').count()).toMatchObject({ waiting: 1 })
  })
})
