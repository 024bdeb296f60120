import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { codeBlocks, readPage } from '../support/pages/page.ts'
import { ask } from '../support/servers/ask.ts'
import { createServers, homesOf, openWatched, serversVariable } from '../support/servers/open-test-stores.ts'
import { createDatabase } from '../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres, runPostgresProgram } from '../support/servers/postgres-server.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { dure } from './run-command.ts'

const SLOW = { timeout: 120_000 }
const SOON = { timeoutMs: 1_500 }
const CLI = join(import.meta.dirname, '../../bin/dure.js')

/** Runs the guide's script that has `command`, after the shell commands `first`. */
async function runScript(
  command: string,
  cwd: string,
  variables: Record<string, string>,
  first = '',
): Promise<void> {
  const { code } = codeBlocks(await readPage('docs/stores/scaling.md')).find((block) =>
    block.code.includes(command),
  )!
  const npx = `npx() { shift; "${process.execPath}" "${CLI}" "$@"; }`
  await promisify(execFile)('sh', ['-c', [npx, first, code].join('\n')], {
    cwd,
    env: { ...process.env, ...variables },
  })
}

/** Returns the directory of the dumps. */
async function backUp(servers: Record<string, string>, first = ''): Promise<string> {
  const cwd = temporaryDirectory('dumps')
  await runScript('pg_dump', cwd, { DURE_POSTGRES_SERVERS: serversVariable(servers) }, first)
  return cwd
}

describe.runIf(requirePostgres())('a server that is restored', SLOW, () => {
  let server: PostgresServer
  beforeAll(() => (server = new PostgresServer('fsync = off\n')).start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  const nameOf = (url: string) => new URL(url).pathname.slice(1)
  const drop = (url: string) => ask(server.url, `drop database ${nameOf(url)} with (force)`)
  async function replace(url: string, by: string) {
    await drop(url)
    await ask(server.url, `alter database ${nameOf(by)} rename to ${nameOf(url)}`)
  }
  async function copyOf(url: string, ...flags: string[]) {
    const copy = await createDatabase(server.url)
    runPostgresProgram('psql', [copy], runPostgresProgram('pg_dump', [...flags, url]))
    return copy
  }

  test("by the guide's procedure loses only its own commits, although stores have come and gone", async () => {
    const servers = await createServers(server.url, 'a', 'b')
    const { stores, migrate, query } = await openWatched(servers, { count: 2 })
    const write = (name: string) =>
      stores.each((_, { number }) => query(`insert into orders values ('${name}')`, number))
    await migrate(`create table orders (name text);
      create function total() returns bigint language sql as 'select count(*) from orders';
      create materialized view totals as select total()`)
    const dumps = await backUp(servers)
    await write('after the dump')
    await stores.move(1, 'a')
    // A move during a backup fails it, so nothing is pruned.
    await expect(backUp(servers, 'pg_dump() { npx dure stores move 0 b; }')).rejects.toMatchObject({
      code: 1,
    })
    await write('after the move')

    const mine = { a: servers.a, b: await createDatabase(server.url) }
    await runScript('pg_restore', dumps, { NEW_URL: mine.b })
    expect((await dure(mine, 'stores status')).stderr).toMatch(
      /reopen 0 a\nstore 1 has an outdated copy on b/,
    )
    await dure(mine, 'stores reopen 0 a')
    await dure(mine, 'stores rebalance')
    await expect(ask(mine.b, 'delete from dure_1_app.orders')).rejects.toThrow('has moved')
    expect((await dure(mine, 'stores prune --yes')).stderr).toContain('the copy of store 1 on b')
    await replace(servers.b, mine.b)
    expect((await dure(servers, 'outbox resume --store 0')).code).toBe(0)
    expect(
      await stores.each(async (_, { number }) =>
        (await query('table orders', number)).map(({ name }) => name),
      ),
    ).toEqual([['after the dump'], ['after the dump', 'after the move']])
    expect((await dure(servers, 'stores status')).code).toBe(0)
  })

  test('gets no write for a store that has left, from an idle process or from one that starts in an outage', async () => {
    const servers = await createServers(server.url, 'a', 'b')
    const [operator, idle] = [await openWatched(servers), await openWatched(servers)]
    await idle.migrate('create table orders (id int)')
    const backup = await copyOf(servers.a)
    await operator.stores.move(0, 'b')
    // A client of a single store knows no catalog, and may have written there.
    await ask(backup, 'select dure_0.check_origin()')
    await replace(servers.a, backup)
    await idle.query('insert into orders values (1)')
    expect(await ask(servers.b, 'table dure_0_app.orders')).toEqual([{ id: 1 }])
    await expect.poll(() => idle.warnings, SLOW).toEqual([expect.stringContaining('an outdated copy on a')])

    const { stores } = await openWatched({ ...servers, b: `${servers.b}_down` })
    await expect(stores.on('acme').mails.add('lost', SOON)).rejects.toThrow('on a is outdated')
    expect(await operator.stores.prune()).toEqual([])
    expect(operator.warnings).toEqual([expect.stringContaining('may have rows that the open store lacks')])
  })

  test('affects no other while its rows are loading', async () => {
    const servers = await createServers(server.url, 'a', 'b')
    await openWatched(servers, { count: 2 })
    const { stores, query } = await openWatched(
      { ...servers, b: await copyOf(servers.b, '--section=pre-data') },
      { count: 2 },
    )
    expect([await query('select 1 as one'), await homesOf(stores)]).toEqual([
      [{ one: 1 }],
      ['a', 'unavailable'],
    ])
    expect((await stores.status()).stores[1]!.problem).toContain('let its restore finish')
  })

  test.each([[['a']], [['a', 'b']]])(
    'is not refilled while it is empty, with the servers %j',
    async (names) => {
      const servers = await createServers(server.url, ...names)
      const { stores } = await openWatched(servers, { count: 2 })
      await replace(servers.a!, await createDatabase(server.url))
      await expect(stores.all[0]!.dure.queue('mails').add('lost', SOON)).rejects.toMatchObject({
        outcome: 'failed',
      })
      expect(await ask(servers.a!, `select from pg_namespace where nspname like 'dure%'`)).toEqual([])
    },
  )

  test('or dropped does not hold an idle process back from its stores', async () => {
    const servers = await createServers(server.url, 'a', 'b')
    const idle = await openWatched(servers)
    await idle.query('select')
    await dure(servers, 'stores rebalance --without a')
    await drop(servers.a)
    expect(await idle.query('select current_database() as name')).toEqual([{ name: nameOf(servers.b) }])
  })
})
