import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { exitCodes } from '../../src/cli/exit-code.ts'
import type { MoveProgress } from '../../src/entries/postgres.ts'
import { ask } from '../support/servers/ask.ts'
import { createServers, homesOf, openWatched } from '../support/servers/open-test-stores.ts'
import { connect, createDatabase } from '../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres, runPostgresProgram } from '../support/servers/postgres-server.ts'
import { dure } from './run-command.ts'

const SLOW = { timeout: 120_000 }
const LONG = { timeoutMs: 60_000 }
const TABLES = `create function minimum() returns int immutable language sql as 'select 1';
  create function is_valid(n int) returns boolean immutable language sql as 'select n >= dure_0_app.minimum()';
  create table orders (id serial check (is_valid(id))); create view latest as select max(id) from orders;
  create function total() returns bigint language sql as 'select count(*) from dure_0_app.orders';
  create table reports (orders int check (orders <= total()));
  insert into orders default values; insert into reports values (1)`

describe.runIf(requirePostgres())('the source of a move', SLOW, () => {
  let server: PostgresServer
  beforeAll(() => (server = new PostgresServer('fsync = off\n')).start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  async function openOne(url = server.url) {
    const servers = await createServers(url, 'a', 'b')
    const opened = await openWatched(servers)
    await opened.migrate(TABLES)
    const keptOn = async () =>
      (await opened.stores.status()).stores[0]!.keptCopies?.map(({ server }) => server) ?? []
    return { servers, keptOn, ...opened }
  }

  test('is kept whole, serves no read, survives a dump, and can be reopened', async () => {
    const { servers, stores, query, keptOn, warnings } = await openOne()
    const { mails, settings } = stores.on('acme')
    await mails.add('before')
    await stores.move(0, 'b')
    await query('insert into orders default values')
    const { version } = await settings.put('plan', 'gold', LONG)
    await stores.rebalance()
    expect([await keptOn(), warnings]).toEqual([['a'], []])
    expect(await stores.metrics(LONG)).toContain('dure_store_kept_copies{store="0"} 1')
    expect(await dure(servers, 'stores status')).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('(kept: 0)'),
    })
    for (const name of ['dure_0_app.orders', 'dure_0_app.latest', 'dure_0.jobs', 'dure_0.saga_runs'])
      await expect(ask(servers.a, `table ${name}`)).rejects.toThrow(/does not exist|has moved/)
    await expect(ask(servers.a, 'delete from dure_0_kept.orders')).rejects.toThrow('has moved')
    const drill = await createDatabase(server.url)
    runPostgresProgram('psql', ['--set=ON_ERROR_STOP=1', drill], runPostgresProgram('pg_dump', [servers.a]))
    expect(await ask(drill, 'table dure_0_kept.orders')).toEqual([{ id: 1 }])
    expect((await dure(servers, 'stores reopen 0 a')).stderr).toContain('it is open on b')

    await ask(server.url, `drop database ${new URL(servers.b).pathname.slice(1)} with (force)`)
    expect((await dure(servers, 'stores prune --yes')).code).toBe(exitCodes.no)
    expect((await dure(servers, 'stores reopen 0 a')).stderr).toContain('may have the store open')
    expect((await dure({ a: servers.a }, 'stores reopen 0 a')).stderr).toMatch(
      /missing +every commit .* left a at 20/,
    )
    expect(await query('table latest')).toEqual([{ max: 1 }])
    expect(await query('select data from dure_0.jobs')).toEqual([{ data: 'before' }])
    expect((await settings.put('plan', 'silver', LONG)).version).toBeGreaterThan(version)
    expect(await keptOn()).toEqual([])
  })

  test('cannot be kept by a role that may create no schema there, so the move is refused', async () => {
    const servers = await createServers(server.url, 'a', 'b')
    const [a, b] = [servers.a, servers.b].map((url) => Object.assign(new URL(url), { username: 'limited' }))
    const databaseOf = (url?: URL) => url!.pathname.slice(1)
    await ask(
      server.url,
      `create role limited login; grant create on database ${[a, b].map(databaseOf)} to limited`,
    )
    const { stores, migrate } = await openWatched({ a: `${a}`, b: `${b}` })
    await migrate(TABLES)
    await ask(server.url, `revoke create on database ${databaseOf(a)} from limited`)
    await expect(stores.move(0, 'b')).rejects.toThrow('grant it CREATE on the database')
  })

  test('stays kept if a move back is undone, and is replaced by one that succeeds', async () => {
    const { servers, stores, keptOn, query } = await openOne()
    await stores.move(0, 'b')
    for (const last of ['copying', 'verifying']) {
      const abort = new AbortController()
      const onProgress = ({ step, copiedBytes }: MoveProgress) =>
        step === last && copiedBytes > 0 && abort.abort()
      await expect(stores.move(0, 'a', { onProgress, signal: abort.signal })).rejects.toThrow('open on b')
      expect([await keptOn(), await ask(servers.a, 'table dure_0_kept.orders')]).toEqual([['a'], [{ id: 1 }]])
    }
    await dure(servers, 'stores move 0 a')
    expect(await stores.prune()).toEqual([{ store: 0, server: 'b' }])
    expect(await ask(servers.b, `select from pg_class where relname = 'orders'`)).toEqual([])
    expect([await homesOf(stores), await keptOn(), await query('table orders')]).toEqual([
      ['a'],
      [],
      [{ id: 1 }],
    ])
  })

  test('is not pruned while a standby is behind, but once it has caught up', async () => {
    const { stores, keptOn, warnings } = await openOne()
    // To the primary, this is a standby that has disconnected.
    await ask(server.url, `select pg_create_physical_replication_slot('slow', true)`)
    onTestFinished(async () => void (await ask(server.url, `select pg_drop_replication_slot('slow')`)))
    await stores.move(0, 'b')
    expect([await stores.prune(), await keptOn()]).toEqual([[], ['a']])
    expect(warnings).toEqual([expect.stringMatching(/on a is kept: .* slot slow is .* behind b/)])

    const pruning = stores.prune()
    const advance = `select pg_replication_slot_advance('slow', pg_current_wal_lsn())`
    await expect.poll(() => ask(server.url, advance).then(keptOn), SLOW).toEqual([])
    await pruning
  })

  test('is pruned although the role cannot see the standbys', async () => {
    await ask(server.url, 'create role tenant login createdb')
    const { stores } = await openOne(server.url.replace('app@', 'tenant@'))
    await connect(`${server.url}?replication=true`)
    await stores.move(0, 'b')
    expect(await stores.prune()).toEqual([{ store: 0, server: 'a' }])
  })
})
