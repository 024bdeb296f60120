import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { runInProcess } from '../../../../src/cli/testing/run-in-process.ts'
import { postgres as database } from '../../../../src/entries/databases.ts'
import type { Dure } from '../../../../src/entries/index.ts'
import { utf8 } from '../../../../src/foundation/bytes.ts'
import { prefixRange } from '../../../../src/ports/key-value/prefix-range.ts'
import { OUTBOX_SEQUENCES, outboxPauseKey } from '../../../../src/ports/key-value/restore-markers.ts'
import { inheritedNames, STORE_ID_KEY } from '../../../../src/sql/two-phase/decision-rows.ts'
import { ask } from '../../../support/servers/ask.ts'
import { connect, createDatabase, openOn } from '../../../support/servers/postgres-databases.ts'
import {
  PostgresServer,
  requirePostgres,
  runPostgresProgram,
} from '../../../support/servers/postgres-server.ts'

const POLL = { timeout: 30_000 }
/** Crash recovery would sync every file of every database. Killing a server loses no unsynced write. */
const NO_FSYNC = 'fsync = off\n'

const dump = (url: string, ...flags: string[]) => runPostgresProgram('pg_dump', [...flags, url])
const restore = (url: string, script: string, stops = 1) =>
  runPostgresProgram('psql', ['-Xq', '-v', `ON_ERROR_STOP=${stops}`, url], script)
const tokenOf = (dure: Dure) => dure.lock('ledger', ({ token }) => token)

describe.runIf(requirePostgres())('copies of a store on PostgreSQL', { timeout: 90_000 }, () => {
  const server = new PostgresServer(`${NO_FSYNC}wal_level = logical\nwal_retrieve_retry_interval = 200ms\n`)
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())
  beforeEach(() => {
    const warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => warning.mockRestore())
  })

  /** A closed store with a key, an outbox, and a name for its two-phase transactions. */
  async function createOriginal(): Promise<string> {
    const url = await createDatabase(server.url)
    await using dure = await openOn(url)
    await dure.keyspace('pages').put('home', 'first')
    await dure.store.put(STORE_ID_KEY, utf8('dure-original'))
    await dure.store.commit({
      operations: [{ kind: 'append', key: utf8(`${OUTBOX_SEQUENCES}orders\0`), value: utf8('{}') }],
    })
    return url
  }

  /** Each way to copy a store returns a function that completes the copy, and returns its URL and schema. */
  const copies: Record<string, (url: string) => Promise<() => Promise<[string, string?]>>> = {
    'a dump in another database': async (url) => {
      const script = dump(url)
      return async () => {
        const copy = await createDatabase(server.url)
        restore(copy, script)
        return [copy]
      }
    },
    'a dump in place': async (url) => {
      const script = dump(url, '--clean')
      return async () => {
        restore(url, script)
        return [url]
      }
    },
    'a dump of the data in the same tables': async (url) => {
      const script = dump(url, '--data-only')
      return async () => {
        const [row] = await ask(
          url,
          `select string_agg('dure.' || tablename, ',') as tables from pg_tables where schemaname = 'dure'`,
        )
        restore(url, `truncate ${row!.tables}; ${script}`)
        return [url]
      }
    },
    'a template database': async (url) => {
      const copy = await createDatabase(server.url, { template: new URL(url).pathname.slice(1) })
      return async () => [copy]
    },
    'a renamed schema': async (url) => async () => {
      await ask(url, 'alter schema dure rename to aside')
      return [url, 'aside']
    },
    'a copy that the operator declares': async (url) => async () => {
      await ask(url, 'select dure.mark_restored()')
      return [url]
    },
  }

  test.for(Object.keys(copies))('%s jumps ahead, and waits for the operator', async (way) => {
    const url = await createOriginal()
    const finish = await copies[way]!(url)
    const original = await openOn(url)
    const cursor = await original.store.cursor()
    const { version } = await original.keyspace('pages').put('other', 1)
    const token = await tokenOf(original)
    expect(await original.health()).not.toHaveProperty('warning')
    await original.close()

    const [copyUrl, schema = 'dure'] = await finish()
    const logger = { warn: vi.fn(), error: vi.fn() }
    const copy = await openOn(copyUrl, { schema, logger })
    expect((await copy.keyspace('pages').get('home')).value).toBe('first')
    expect((await copy.keyspace('pages').put('other', 2)).version).toBeGreaterThan(version + 1_000_000)
    expect(await tokenOf(copy)).toBeGreaterThan(token + 1_000_000)
    await expect(copy.store.watch(prefixRange(utf8('p')), { from: cursor }).ready).rejects.toMatchObject({
      code: 'compacted',
    })
    expect((await copy.store.get(outboxPauseKey)).exists).toBe(true)
    expect((await copy.store.get(STORE_ID_KEY)).exists).toBe(false)
    expect(await inheritedNames(copy.store)).toEqual(['dure-original'])
    expect(logger.warn).toHaveBeenCalledExactlyOnceWith(
      expect.objectContaining({ event: 'store-restored' }),
      expect.stringContaining('dure outbox resume'),
    )
    expect(await copy.health()).toMatchObject({
      isHealthy: true,
      warning: expect.stringContaining('restored'),
    })

    if (schema === 'dure') await runInProcess(['outbox', 'resume', '--engine', copyUrl])
    else await ask(copyUrl, `select ${schema}.resume()`)
    expect(await copy.health()).not.toHaveProperty('warning')
    expect((await copy.store.get(outboxPauseKey)).exists).toBe(false)
  })

  test('a second restore of one dump issues higher tokens than the first', async () => {
    const finish = await copies['a dump in another database']!(await createOriginal())
    const first = await openOn((await finish())[0])
    const tokens = [await tokenOf(first), await tokenOf(first)]
    expect(await tokenOf(await openOn((await finish())[0]))).toBeGreaterThan(Math.max(...tokens))
  })

  test('a process that keeps running through a restore in place issues no version twice', async () => {
    const url = await createOriginal()
    const finish = await copies['a dump in place']!(url)
    const pages = (await openOn(url)).keyspace('pages')
    const { version } = await pages.put('home', 'second')
    await finish()
    expect((await pages.put('home', 'third')).version).toBeGreaterThan(version)
  })

  test('maintenance and a restart are not mistaken for a restore', async () => {
    const url = await createOriginal()
    for (const command of ['vacuum full', 'vacuum freeze', 'reindex schema dure']) await ask(url, command)
    const dure = await openOn(url)
    expect((await dure.keyspace('pages').put('home', 'second')).version).toBeLessThan(100)
    const cursor = await dure.store.cursor()
    await server.kill()
    await server.start()
    const { version } = await dure.keyspace('pages').put('home', 'third')
    await using watch = dure.store.watch(prefixRange(utf8('pages')), { from: cursor })
    expect((await watch[Symbol.asyncIterator]().next()).value).toMatchObject({ version })
    expect(await dure.health()).not.toHaveProperty('warning')
  })

  test('each restore of a disk snapshot issues higher tokens, and rejects later cursors', async () => {
    await using own = new PostgresServer(NO_FSYNC)
    await own.start()
    const issue = async () => {
      await using dure = await openOn(own.url)
      await using lease = await dure.lease({ ttlMs: 10_000 })
      return { tokens: [lease.token, await tokenOf(dure)], cursor: await dure.store.cursor() }
    }
    const restoreSnapshot = await own.snapshot()
    let before = await issue()
    for (let i = 0; i < 2; i++) {
      await restoreSnapshot()
      const after = await issue()
      expect(Math.min(...after.tokens)).toBeGreaterThan(Math.max(...before.tokens))
      await using dure = await openOn(own.url)
      await expect(
        dure.store.watch(prefixRange(utf8('p')), { from: before.cursor }).ready,
      ).rejects.toMatchObject({
        code: 'compacted',
      })
      before = after
    }
  })

  test('pg_upgrade, which keeps the rows and changes the server, is not mistaken for a restore', async () => {
    const url = await createOriginal()
    await ask(
      url,
      `update dure.origin set major_version = major_version - 1, system_id = 1, database = 1; update dure.origin set xid = xmin::text`,
    )
    // A process that is idle during the upgrade keeps this id, and checks it in the application's transactions.
    const id = await ask(url, 'select dure.store_id()')
    expect(await (await openOn(url)).health()).not.toHaveProperty('warning')
    expect(await ask(url, 'select dure.compare_origin() as found')).toEqual([{ found: 'original' }])
    expect(await ask(url, 'select dure.store_id()')).toEqual(id)
  })

  test('a process that connects during a restore is refused until the restore has finished', async () => {
    const original = await createOriginal()
    const url = await createDatabase(server.url)
    const pages = (await openOn(url)).keyspace('pages')
    for (const section of ['pre-data', 'data']) {
      restore(url, dump(original, `--section=${section}`))
      await expect(pages.get('home')).rejects.toThrow(/is being restored/)
    }
    restore(url, dump(original, '--section=post-data'))
    expect((await pages.get('home')).value).toBe('first')
  })

  test('a renamed schema does not write to the store that has taken its name', async () => {
    const url = await createOriginal()
    await ask(url, 'alter schema dure rename to aside')
    const live = (await openOn(url)).keyspace('pages')
    await live.put('home', 'live')
    expect(await (await openOn(url, { schema: 'aside' })).keyspace('pages').delete('home')).toMatchObject({
      existed: true,
    })
    expect((await live.get('home')).value).toBe('live')
  })

  test('a restored store leaves the prepared transactions of its original alone', async () => {
    const [url, shop, bank] = [
      await createDatabase(server.url),
      await createDatabase(server.url),
      await createDatabase(server.url),
    ]
    const join = (dure: Dure) => dure.databases({ shop: database(shop), bank: database(bank) })
    const original = await openOn(url)
    await join(original).transact((db) =>
      Promise.all([db.shop.query('create table a ()'), db.bank.query('create table a ()')]),
    )
    const name = Buffer.from((await original.store.get(STORE_ID_KEY)).value!).toString()
    const [copyUrl] = await (await copies['a dump in another database']!(url))()
    // A running original would roll the transaction back itself.
    await original.close()
    const id = `${name}-zzzzzz000001`
    await ask(shop, `begin; insert into a default values; prepare transaction '${id}'`)
    await join(await openOn(copyUrl)).transact((db) =>
      Promise.all([db.shop.query('select'), db.bank.query('select')]),
    )
    const { stdout } = await runInProcess([
      'database',
      'pending',
      `shop=${shop}`,
      '--finish',
      '--json',
      '--engine',
      copyUrl,
    ])
    expect(stdout).toContain('"restored"')
    expect(await ask(shop, 'select gid from pg_prepared_xacts')).toEqual([{ gid: id }])
    await ask(shop, `rollback prepared '${id}'`)
  })

  test('a dump without data gives an empty store', async () => {
    const url = await createDatabase(server.url)
    restore(url, dump(await createOriginal(), '--schema-only'))
    const dure = await openOn(url)
    await dure.queue('mails').add(1)
    expect(await dure.queue('mails').count()).toMatchObject({ waiting: 1 })
    expect(await dure.health()).not.toHaveProperty('warning')
  })

  test('a dump that was restored into an existing store is refused', async () => {
    const url = await createDatabase(server.url)
    const early = (await openOn(url)).keyspace('pages')
    await early.get('home')
    restore(url, dump(await createOriginal()), 0)
    const refusal = { code: 'invalid', message: expect.stringMatching(/restored.*into the existing store/) }
    await expect(early.put('home', 1)).rejects.toMatchObject(refusal)
    await expect((await openOn(url)).keyspace('pages').get('home')).rejects.toMatchObject(refusal)
  })

  test('a subscriber that was seeded from a physical copy refuses clients', async () => {
    const [publisher, url] = [await createOriginal(), await createOriginal()]
    // Such a copy is identical to a store that has never been copied.
    await ask(publisher, 'create publication seeded for all tables')
    await ask(publisher, `select pg_create_logical_replication_slot('seeded', 'pgoutput')`)
    await ask(
      url,
      `create subscription seeded connection '${publisher}' publication seeded with (create_slot = false, copy_data = false)`,
    )
    const pages = (await openOn(url)).keyspace('pages')
    await expect(pages.put('home', 1, { timeoutMs: 2_000 })).rejects.toThrow('logical replica')
    await ask(url, 'alter subscription seeded disable')
    expect((await pages.get('home')).value).toBe('first')
  })

  test('a logical replica follows confirmations, refuses clients, and takes over at a cutover', async () => {
    const url = await createOriginal()
    const replica = await createDatabase(server.url)
    const [dure, tx] = [await openOn(url), await connect(url)]
    await tx.query('create table invoice (id int primary key)')
    restore(replica, dump(url, '--schema-only'))
    await tx.query('create publication everything for all tables')
    // A subscription cannot create its slot on its own server.
    await tx.query(`select pg_create_logical_replication_slot('everything', 'pgoutput')`)
    await ask(
      replica,
      `create subscription everything connection '${url}' publication everything with (create_slot = false)`,
    )
    await expect
      .poll(() => ask(replica, `select from pg_subscription_rel where srsubstate <> 'r'`), POLL)
      .toEqual([])
    const work = (on: Dure, sql: typeof tx) =>
      on.queue<number>('invoices').work(
        async (job) => {
          await sql.query(`begin; insert into invoice values (${job.data})`)
          await on.transact((own) => own.confirm(job), { tx: sql })
          await sql.query('commit')
        },
        { concurrency: 1 },
      )
    const invoices = () => ask(replica, 'select id from invoice order by id')
    {
      await using _worker = await work(dure, tx)
      await (await dure.queue('invoices').add(1)).result()
    }
    const token = await tokenOf(dure)
    await dure.close()
    await tx.query(`select dure.add_job('invoices', '2'); insert into invoice values (0)`)
    await expect.poll(invoices, POLL).toEqual([{ id: 0 }, { id: 1 }])

    const next = await openOn(replica)
    await expect(next.keyspace('pages').put('home', 1, { timeoutMs: 1_000 })).rejects.toThrow(
      'logical replica',
    )
    await ask(replica, 'alter subscription everything disable')
    await using _worker = await work(next, await connect(replica))
    await ask(replica, `select dure.add_job('invoices', '3')`)
    await expect.poll(invoices, POLL).toEqual([0, 1, 2, 3].map((id) => ({ id })))
    expect(await tokenOf(next)).toBeGreaterThan(token)
  })
})
