import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { exitCodes } from '../../../src/cli/exit-code.ts'
import { StoreDirectory } from '../../../src/engines/postgres/stores/store-directory.ts'
import { ask } from '../../support/servers/ask.ts'
import { createServers, homesOf, openWatched } from '../../support/servers/open-test-stores.ts'
import { connect, createDatabase } from '../../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres, runPostgresProgram } from '../../support/servers/postgres-server.ts'
import { isLong } from '../../support/size.ts'
import { dure } from '../run-command.ts'

const SLOW = { timeout: 120_000 }
const DIVERGED = 'may have rows that the open store lacks'

const nameOf = (url: string) => new URL(url).pathname.slice(1)

describe.runIf(requirePostgres())('a store that is reopened', SLOW, () => {
  let server: PostgresServer
  beforeAll(() => (server = new PostgresServer('fsync = off\n')).start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  async function openOne() {
    const servers = await createServers(server.url, 'a', 'b', 'c')
    const opened = await openWatched(servers)
    await opened.migrate('create table orders (id int)')
    return { servers, ...opened }
  }

  /** Reopens the store while the other servers are away. Their generations are from the past, as in a real outage. */
  async function reopenAlone(servers: Record<string, string>, name: string) {
    const recent = `select from dure_stores.place where generation >= extract(epoch from now() - '2026-01-01Z')::int`
    const hasCatalog = `select from pg_namespace where nspname = 'dure_stores'`
    for (const url of Object.values(servers))
      if ((await ask(url, hasCatalog)).length > 0) await expect.poll(() => ask(url, recent), SLOW).toEqual([])
    const { stderr } = await dure({ [name]: servers[name]! }, `stores reopen 0 ${name}`)
    expect(stderr).toMatch(/^(reopened|promoted).*\nmissing/)
  }

  async function restoredFrom(url: string, ...flags: string[]) {
    const copy = await createDatabase(server.url)
    runPostgresProgram('psql', [copy], runPostgresProgram('pg_dump', [...flags, url]))
    return copy
  }

  async function replace(url: string, by: string) {
    await ask(server.url, `drop database ${nameOf(url)} with (force)`)
    await ask(server.url, `alter database ${nameOf(by)} rename to ${nameOf(url)}`)
  }

  /** Earlier releases record no seals. */
  async function forgetSeals(...urls: string[]) {
    for (const url of urls) await ask(url, 'comment on table dure_0.origin is null')
  }

  test('has its successor sealed by the first process that reaches both, also for an idle process', async () => {
    const { servers, stores, query, warnings } = await openOne()
    await stores.move(0, 'b')
    await query('insert into orders values (1)')
    await reopenAlone(servers, 'a')
    // A process of 0.7.0 marks the copy without sealing it.
    await ask(servers.b, `update dure_stores.place set peer = 'a'`)
    expect((await dure(servers, 'stores status')).stderr).toContain('on b, which accepts writes')

    const started = await openWatched(servers)
    const seals = () => [...warnings, ...started.warnings].filter((each) => each.includes('It is now sealed'))
    await expect.poll(seals, SLOW).toHaveLength(1)
    await query('insert into orders values (2)')
    expect(await ask(servers.a, 'table dure_0_app.orders')).toEqual([{ id: 2 }])
    expect(await stores.prune()).toEqual([])
    expect(await ask(servers.b, 'table dure_0_app.orders')).toEqual([{ id: 1 }])

    // The operator prefers the other copy after all.
    await reopenAlone(servers, 'b')
    await expect.poll(() => started.stores.status().then(seals), SLOW).toHaveLength(2)
    expect([await query('table orders'), await stores.prune()]).toEqual([[{ id: 1 }], []])
    expect(await ask(servers.a, 'table dure_0_app.orders')).toEqual([{ id: 2 }])
  })

  test('is found by a process whose database no longer accepts connections', async () => {
    const { servers, stores } = await openOne()
    await stores.move(0, 'b')
    await stores.close()
    const { query } = await openWatched(servers)
    await reopenAlone(servers, 'a')
    await ask(server.url, `alter database ${nameOf(servers.b)} allow_connections false`)
    await expect
      .poll(() => query('select current_database() as name'), SLOW)
      .toEqual([{ name: nameOf(servers.a) }])
  })

  test('has one writable copy if two servers have issued the same generation', async () => {
    const { servers, stores } = await openOne()
    await stores.move(0, 'b')
    await stores.close()
    await reopenAlone(servers, 'a')
    const [place] = await ask(servers.a, 'select generation from dure_stores.place')
    await ask(servers.b, `update dure_stores.place set generation = ${place!.generation}`)
    const started = await openWatched(servers)
    await expect.poll(() => started.warnings, SLOW).toEqual([expect.stringMatching(/copy on b.*now sealed/)])
    expect(await homesOf(started.stores)).toEqual(['a'])
  })

  test.runIf(isLong)('reports a seal that fails, and repeats it', async () => {
    const { servers, stores } = await openOne()
    await stores.move(0, 'b')
    await stores.close()
    await reopenAlone(servers, 'a')
    const holder = await connect(servers.b)
    await holder.query('begin; insert into dure_0_app.orders values (1)')
    const { warnings } = await openWatched(servers)
    await expect.poll(() => warnings, SLOW).toEqual([expect.stringContaining('It still accepts writes')])
    await holder.query('commit')
    await expect.poll(() => warnings.at(-1), SLOW).toContain('It is now sealed')
  })

  test.for(['0.8.0', '0.7.0'])('loses no later copy that a mover of %s has kept', async (release) => {
    const { servers, stores, query } = await openOne()
    await stores.move(0, 'b')
    await query('insert into orders values (1)')
    await stores.move(0, 'c')
    await stores.close()
    if (release === '0.7.0') await forgetSeals(servers.a, servers.b, servers.c)
    await reopenAlone(servers, 'a')

    const reachable = { a: servers.a, b: servers.b }
    const status = await dure(reachable, 'stores status')
    expect(status).toMatchObject({ code: exitCodes.no, stderr: expect.stringContaining(DIVERGED) })
    expect(status.stderr).not.toContain('stores prune')
    expect((await dure(reachable, 'stores move 0 b')).stderr).toContain('would replace the copy on b')
    const { code, stderr } = await dure(reachable, 'stores prune --yes')
    expect([code, await ask(servers.b, 'table dure_0_kept.orders')]).toEqual([exitCodes.no, [{ id: 1 }]])

    await ask(servers.b, /run on b: (.*)/.exec(stderr)![1]!)
    expect((await dure(reachable, 'stores move 0 b')).code).toBe(0)
  })

  test('lets prune remove the copies from which it descends', async () => {
    const { servers, stores } = await openOne()
    await stores.move(0, 'b')
    await stores.move(0, 'c')
    await stores.close()
    await reopenAlone(servers, 'b')
    const { stdout } = await dure({ a: servers.a, b: servers.b }, 'stores prune --yes --json')
    expect(JSON.parse(stdout)).toEqual({ store: 0, server: 'a', pruned: true })
  })

  test('is not assumed for the copies of 0.7.0, which prune removes', async () => {
    const { servers, stores } = await openOne()
    await stores.move(0, 'b')
    await stores.move(0, 'c')
    await forgetSeals(servers.a, servers.b, servers.c)
    expect((await stores.prune()).map(({ server }) => server)).toEqual(['b', 'a'])
  })

  test('keeps the source of a later move that was left unfinished', async () => {
    const { servers, stores, query } = await openOne()
    await stores.move(0, 'b')
    await query('insert into orders values (1)')
    // The dump has what a mover leaves that dies at this step.
    let dump = ''
    await stores.move(0, 'c', {
      onProgress: ({ step }) =>
        void (step === 'cleaning' && (dump = runPostgresProgram('pg_dump', [servers.b]))),
    })
    await stores.close()
    const b = await createDatabase(server.url)
    runPostgresProgram('psql', [b], dump)
    await reopenAlone(servers, 'a')
    expect((await dure({ a: servers.a, b }, 'stores rebalance')).stderr).toContain(DIVERGED)
    expect(await ask(b, 'table dure_0_kept.orders')).toEqual([{ id: 1 }])
  })

  test('from a dump reports the missing writes, and its newer copy is kept even if that is restored too', async () => {
    const { servers, stores, query } = await openOne()
    const a = await restoredFrom(servers.a)
    await stores.move(0, 'b')
    await query('insert into orders values (1)')
    await stores.close()
    const restored = { a, b: await restoredFrom(servers.b) }
    await reopenAlone(restored, 'a')
    expect((await dure(restored, 'stores prune --yes')).stderr).toContain(DIVERGED)
    expect(await ask(restored.b, 'table dure_0_app.orders')).toEqual([{ id: 1 }])
  })

  test('outranks its successor even if it was open and unmarked, and prune keeps that successor', async () => {
    const { servers, stores, query } = await openOne()
    await stores.move(0, 'b')
    await query('insert into orders values (1)')
    await stores.close()
    await reopenAlone(servers, 'a')
    await ask(servers.a, 'insert into dure_0_app.orders values (2)')
    const history = await ask(servers.b, 'select history from dure_0.state')
    await reopenAlone(servers, 'b')
    // It does not count as restored, which would pause its outbox.
    expect(await ask(servers.b, 'select history from dure_0.state')).toEqual(history)
    for (const line of ['status', 'rebalance --dry-run', 'rebalance', 'prune --yes']) {
      const { stderr } = await dure(servers, `stores ${line}`)
      expect(stderr).toContain(DIVERGED)
      expect(stderr).not.toContain('prune removes it')
    }
    expect(await ask(servers.a, 'table dure_0_app.orders')).toEqual([{ id: 2 }])
    const { stdout } = await dure(servers, 'stores reopen 0 b --json')
    expect(JSON.parse(stdout)).toEqual({ store: 0, server: 'b', reopened: false, promoted: true })
  })

  test('keeps a successor that was restored without its comments', async () => {
    const { servers, stores, query } = await openOne()
    await stores.move(0, 'b')
    await query('insert into orders values (1)')
    await stores.close()
    const b = await restoredFrom(servers.b, '--no-comments')
    await reopenAlone(servers, 'a')
    expect((await dure({ a: servers.a, b }, 'stores prune --yes')).stderr).toContain(DIVERGED)
    expect(await ask(b, 'table dure_0_app.orders')).toEqual([{ id: 1 }])
  })

  test('is not assumed after a restore: the copy of an unfinished move of 0.7.0 goes only if the source has its seal', async () => {
    const { servers, stores, query } = await openOne()
    const earlier = await restoredFrom(servers.a)
    await query('insert into orders values (1)')
    let dumps: string[] = []
    await stores.move(0, 'b', {
      onProgress: ({ step }) => {
        if (step === 'verifying')
          dumps = [servers.a, servers.b, servers.b].map((url) => runPostgresProgram('pg_dump', [url]))
      },
    })
    const { sealed, spare, b } = await createServers(server.url, 'sealed', 'spare', 'b')
    for (const [i, url] of [sealed, spare, b].entries()) runPostgresProgram('psql', [url], dumps[i]!)
    await forgetSeals(sealed, spare, b)
    await dure({ a: sealed, b: spare }, 'stores rebalance')
    expect(await ask(spare, `select from pg_class where relname = 'orders'`)).toEqual([])

    // With its id and a row of its own in `origin`, the source looks like a standby that was behind.
    await ask(earlier, 'select dure_0.record_origin((select id from dure_0.origin))')
    for (const line of ['rebalance', 'prune --yes', 'move 0 b'])
      expect((await dure({ a: earlier, b }, `stores ${line}`)).stderr).toContain('run on b')
    expect(await ask(b, 'table dure_0_kept.orders')).toEqual([{ id: 1 }])
  })

  test.for(['0.8.0', '0.7.0'])(
    'is not assumed if the target of a move of %s was restored without comments',
    async (release) => {
      const { servers, stores } = await openOne()
      await stores.move(0, 'b')
      await stores.close()
      if (release === '0.7.0') await forgetSeals(servers.a)
      const restored = { ...servers, b: await restoredFrom(servers.b, '--no-comments') }
      const clean = { code: 0, stderr: expect.stringContaining('Run dure stores prune') }
      expect(await dure(restored, 'stores status')).toMatchObject(clean)
      await dure(restored, 'stores move 0 c')
      expect(await dure(restored, 'stores status')).toMatchObject(clean)

      await forgetSeals(servers.c)
      for (const line of ['stores status', 'stores prune --yes'])
        expect(await dure(restored, line)).toMatchObject({
          code: 0,
          stderr: expect.stringContaining('nothing proves'),
        })
      expect(await ask(servers.a, 'table dure_0_kept.orders')).toEqual([])
      // Versions show a divergence even without a history.
      await ask(servers.c, 'insert into dure_0.timeline values (0, -1, 1e15)')
      expect((await dure(restored, 'stores status')).code).toBe(exitCodes.no)
    },
  )

  test('is not needed if a process has sealed a copy, and then finds its successor lost', async () => {
    const servers = await createServers(server.url, 'a', 'b')
    const { stores, query, migrate, warnings } = await openWatched(servers, { count: 2 })
    await migrate('create table orders (id int)')
    const dumps = { a: await restoredFrom(servers.a), b: await restoredFrom(servers.b) }
    await stores.move(0, 'b')
    await replace(servers.a, dumps.a)
    await expect.poll(() => stores.status().then(() => warnings.join()), SLOW).toContain('now sealed')
    // The process does not know this database yet.
    expect(await dure({ a: servers.a, b: dumps.b }, 'stores status')).toMatchObject({
      code: exitCodes.unavailable,
      stderr: expect.stringContaining('is sealed on a'),
    })
    await replace(servers.b, dumps.b)
    await query('insert into orders values (1)')
    expect(await ask(servers.a, 'table dure_0_app.orders')).toEqual([{ id: 1 }])
  })

  test('is searched for again five seconds after a server did not respond, despite lookups in between', async () => {
    const { servers, stores } = await openOne()
    await stores.close()
    const named = { ...servers, b: `${servers.b}_down` }
    const directory = await StoreDirectory.open({ servers: named, prefix: 'dure', poolSize: 1, warn() {} })
    onTestFinished(() => {
      vi.useRealTimers()
      return directory.close()
    })
    const survey = vi.spyOn(directory, 'survey')
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    for (const ms of [3_000, 2_000]) {
      await directory.survey()
      vi.advanceTimersByTime(ms)
    }
    expect(survey).toHaveBeenCalledTimes(3)
    await survey.mock.results[2]!.value
  })

  test('serves a process that has used its lost successor', async () => {
    const { servers, stores, query, warnings } = await openOne()
    const backup = await restoredFrom(servers.a)
    await ask(backup, 'select dure_0.check_origin()')
    await stores.move(0, 'b')
    await query('insert into orders values (1)')
    for (const url of [servers.b, servers.a])
      await ask(server.url, `drop database ${nameOf(url)} with (force)`)
    await ask(server.url, `alter database ${nameOf(backup)} rename to ${nameOf(servers.a)}`)
    await expect
      .poll(() => stores.status().then(() => warnings), SLOW)
      .toEqual([expect.stringContaining('now marked')])
    // The lost generation may be of this very second.
    await ask(servers.a, 'select pg_sleep(1)')
    await reopenAlone({ a: servers.a }, 'a')
    expect(await query('table orders')).toEqual([])
  })
})
