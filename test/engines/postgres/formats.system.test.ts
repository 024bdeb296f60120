import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import {
  migrationSql,
  openPostgresTarget,
  PostgresMigrationTarget,
} from '../../../src/engines/postgres/migrate.ts'
import type { Dure } from '../../../src/entries/index.ts'
import { utf8 } from '../../../src/foundation/bytes.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import { createOldSchema, dumpOf } from '../../support/releases/old-schemas.ts'
import { openRelease, outdatedRelease, previousRelease } from '../../support/releases/release.ts'
import { ask } from '../../support/servers/ask.ts'
import { migrateSchema } from '../../support/servers/migrate-schema.ts'
import { connect, createDatabase, openOn } from '../../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres, runPostgresProgram } from '../../support/servers/postgres-server.ts'
import { eventually, until } from '../../support/waiting.ts'

const PATIENT = { timeoutMs: 30_000 }
const [KEY, VALUE] = [utf8('a'), utf8('1')]
const OLDER = 'has format 8, but this release of Dure uses format 9: stop the applications'
const SCRIPT = migrationSql({ schema: 'dure', role: undefined })

const dump = (url: string): string =>
  runPostgresProgram('pg_dump', [url]).replaceAll(/^\\(un)?restrict .*/gm, '')

async function openOld(
  url: string,
  commit: Parameters<typeof openRelease>[0] = previousRelease,
): Promise<Dure> {
  const release = openRelease(commit)
  const dure = await (await release.load()).open({ engine: (await release.loadPostgres()).postgres({ url }) })
  onTestFinished(() => dure.close())
  await dure.cursor(PATIENT)
  return dure
}

async function openTarget(url: string) {
  const target = await openPostgresTarget({ url, schema: 'dure' })
  onTestFinished(() => target[Symbol.asyncDispose]())
  return target
}

/** One call for each path on which a client writes. */
function writesOf(dure: Dure, url: string): Record<string, () => Promise<unknown>> {
  const inTransaction = async (write: (tx: Awaited<ReturnType<typeof connect>>) => Promise<unknown>) => {
    const tx = await connect(url)
    await tx.query('begin')
    await write(tx).finally(() => tx.query('commit'))
  }
  return {
    put: () => dure.store.put(KEY, VALUE, PATIENT),
    staged: () => inTransaction((tx) => dure.queue('jobs').add(1, { ...PATIENT, tx })),
    submitted: () =>
      inTransaction((tx) => dure.transact((t) => t.put(dure.keyspace('keys'), 'a', 1), { ...PATIENT, tx })),
    lease: async () => (await dure.store.lease({ ttlMs: 60_000, ...PATIENT })).release(),
  }
}

const callsOf = (dure: Dure, url: string): Record<string, () => Promise<unknown>> => ({
  ...writesOf(dure, url),
  cursor: () => dure.cursor(PATIENT),
  get: () => dure.store.get(KEY, PATIENT),
  range: () => Array.fromAsync(dure.store.range(prefixRange(KEY), { ...PATIENT, limit: 1 })),
})

async function expectRefused(dure: Dure, url: string, text: string): Promise<void> {
  for (const [name, call] of Object.entries(callsOf(dure, url)))
    await expect(call(), name).rejects.toMatchObject({
      code: 'data-directory',
      outcome: 'failed',
      message: expect.stringContaining(text),
    })
}

async function expectServed(dure: Dure, url: string): Promise<void> {
  for (const call of Object.values(callsOf(dure, url))) await call()
}

describe.runIf(requirePostgres())('the format of a PostgreSQL store', { timeout: 120_000 }, () => {
  const server = new PostgresServer('fsync = off\n')
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  test.for(['df238f8', '72005c79'] as const)(
    'a process neither uses nor changes a schema of %s, and works after the migration without a restart',
    async (commit) => {
      const url = await createDatabase(server.url)
      await createOldSchema(url, commit)
      const before = dump(url)
      const [dure, target] = [await openOn(url), await openTarget(url)]
      await expectRefused(dure, url, OLDER)
      expect(await target.readFormat(PATIENT)).toEqual({ format: 8, isMigrating: false })
      expect(await target.countSessions(PATIENT)).toBe(0)
      expect(dump(url)).toBe(before)
      await migrateSchema(url)
      await expectServed(dure, url)
      expect(await ask(url, 'select format from dure.state')).toEqual([{ format: 9 }])
    },
  )

  test('dure migrate waits for another migration, and then succeeds', async () => {
    const url = await createDatabase(server.url)
    await createOldSchema(url, '72005c79')
    const first = await openTarget(url)
    await first.beginMigration(PATIENT)
    const refusals = vi.spyOn(PostgresMigrationTarget.prototype, 'beginMigration')
    onTestFinished(() => refusals.mockRestore())
    const second = runInProcess(['migrate', '--engine', url])
    await until(async () => refusals.mock.calls.length > 1, 'the second migration has tried again')
    await first.finishMigration(PATIENT)
    expect(await second).toMatchObject({ code: 0, stderr: expect.stringMatching(/^waiting .*has format 9/s) })
  })

  test('dure migrate creates no schema beside an older store, unless it is named', async () => {
    const url = await createDatabase(server.url)
    await createOldSchema(url, '72005c79')
    await ask(url, 'alter schema dure rename to jobs')
    expect(await runInProcess(['migrate', '--engine', url])).toMatchObject({
      code: 64,
      stderr: expect.stringContaining('unmigrated stores in schema jobs: name one with --schema'),
    })
    expect(await ask(url, `select from pg_namespace where nspname = 'dure'`)).toEqual([])
    expect(await runInProcess(['migrate', '--engine', url, '--schema', 'dure'])).toMatchObject({ code: 0 })
  })

  test('during a migration, only its own client is served', async () => {
    const url = await createDatabase(server.url)
    const [running, target] = [await openOn(url), await openTarget(url)]
    await expectServed(running, url)
    const store = await target.beginMigration(PATIENT)
    await store.put(KEY, VALUE, PATIENT)
    for (const dure of [running, await openOn(url)]) await expectRefused(dure, url, 'has not finished')
    await expect(ask(url, `select dure.add_job('jobs')`)).rejects.toThrow('is being migrated to format 9')
    await expect(migrateSchema(url)).rejects.toMatchObject({ code: 'not-acquired' })
    await target.finishMigration(PATIENT)
    await expectServed(running, url)
    await ask(url, `select dure.add_job('jobs')`)
    expect(await running.queue('jobs').count()).toMatchObject({ waiting: 3 })
  })

  test.for([10, -10])('each write of a running process notices that state.format is %i', async (format) => {
    const url = await createDatabase(server.url)
    const dure = await openOn(url)
    const newer = {
      code: 'data-directory',
      message: expect.stringMatching('has format 10, .*: upgrade Dure'),
    }
    for (const [name, write] of Object.entries(writesOf(dure, url))) {
      await write()
      await ask(url, `update dure.state set format = ${format}`)
      await expect(write(), name).rejects.toMatchObject(newer)
      await ask(url, 'update dure.state set format = 9')
    }
    await dure.store.get(KEY, PATIENT)
    await ask(url, `update dure.state set format = ${format}`)
    await eventually(() => dure.store.get(KEY).catch((error: unknown) => error)).toMatchObject(newer)
    await expect(migrateSchema(url)).rejects.toMatchObject(newer)
    await expect(ask(url, SCRIPT)).rejects.toThrow('belongs to a newer release')
  })

  test('an old dump that is restored under a running process is refused until it is migrated', async () => {
    const url = await createDatabase(server.url)
    const [writer, reader] = [await openOn(url), await openOn(url)]
    await writer.store.put(KEY, VALUE, PATIENT)
    await reader.store.get(KEY, PATIENT)
    await ask(url, `drop schema dure cascade; ${dumpOf('d0fd73ef-job')}`)
    await expect(reader.store.get(KEY, PATIENT)).rejects.toThrow(OLDER)
    await expectRefused(writer, url, OLDER)
    await migrateSchema(url)
    expect(await reader.queue('mails').count(PATIENT)).toMatchObject({ waiting: 1 })
  })

  test('a live session stops the migration and the script, and an expired one does not', async () => {
    const url = await createDatabase(server.url)
    const old = await openOld(url)
    await old.lock('held', async () => {
      await expect(migrateSchema(url)).rejects.toThrow('a process is still working on the schema "dure"')
      // A session may start after the check.
      await expect((await openTarget(url)).beginMigration(PATIENT)).rejects.toThrow('nothing was changed')
      await expect(ask(url, SCRIPT)).rejects.toThrow('a process is still working')
      await old.store.put(KEY, VALUE, PATIENT)
    })
    await old.close()
    expect(await ask(url, `select format, to_regproc('dure.send_9') from dure.state`)).toEqual([
      { format: 1, to_regproc: null },
    ])
    await ask(
      url,
      `with added as (insert into dure.lease (ttl, due) values ('1 hour', now() + '1 hour') returning id)
      insert into dure.entry select '+session\\000killed', '"1"', 1, null, id from added`,
    )
    const target = await openTarget(url)
    expect(await target.countSessions(PATIENT)).toBe(1)
    await ask(url, `update dure.lease set due = now() - interval '1 second'`)
    expect(await target.countSessions(PATIENT)).toBe(0)
  })

  test.for([previousRelease, outdatedRelease] as const)(
    'a connected client of %s can no longer write, and a new one cannot open the store',
    async (commit) => {
      const url = await createDatabase(server.url)
      const old = await openOld(url, commit)
      const { lease, ...writes } = writesOf(old, url)
      for (const write of Object.values(writes)) await write()
      await migrateSchema(url)
      const rows = await ask(url, 'select key, version from dure.entry order by key')
      // 0.4.0 inserts a lease with plain SQL, but cannot attach a key to it.
      for (const [name, write] of Object.entries({ ...writes, ...(commit === previousRelease && { lease }) }))
        await expect(write!(), name).rejects.toThrow('does not exist')
      await expect(old.lock('late', () => {}, { waitMs: 2_000 })).rejects.toThrow()
      await expect(openOld(url, commit)).rejects.toThrow('has format 9')
      expect(await ask(url, 'select key, version from dure.entry order by key')).toEqual(rows)
      expect(await (await openOn(url)).queue('jobs').count(PATIENT)).toMatchObject({ waiting: 1 })
    },
  )

  test('the function through which 0.2.0 writes only drains', async () => {
    const request = '{"compare": [], "operations": [{"kind": "put", "key": "YQ==", "value": ""}]}'
    await ask(server.url, `select dure.commit(gen_random_uuid(), 1, '[]')`)
    await expect(ask(server.url, `select dure.commit(gen_random_uuid(), 1, '[${request}]')`)).rejects.toThrow(
      'has format 9, but this client of Dure uses format 8',
    )
  })

  test('writes of the previous release that wait behind the migration are refused', async () => {
    const url = await createDatabase(server.url)
    const [old, owner] = [await openOld(url), await connect(url)]
    const { put, staged, submitted } = writesOf(old, url)
    await owner.query(`begin; ${SCRIPT}`)
    const writes = Promise.allSettled([put!(), staged!(), submitted!()])
    await until(async () => (await ask(url, 'select from pg_locks where not granted')).length > 1)
    await owner.query('commit')
    expect((await writes).map(({ status }) => status)).toEqual(['rejected', 'rejected', 'rejected'])
    expect(await ask(url, 'select key from dure.entry union all select keys[1] from dure.staged')).toEqual([])
  })

  test('the migration waits for a transaction that has staged a job, and keeps the job', async () => {
    const url = await createDatabase(server.url)
    const [old, tx] = [await openOld(url), await connect(url)]
    await tx.query('begin')
    await old.queue('jobs').add(1, { tx })
    await old.close()
    await expect(migrateSchema(url, 'dure', 5_000)).rejects.toThrow('waiting for the transaction of session')
    await tx.query('commit')
    expect(await ask(url, 'select from dure.staged')).toHaveLength(1)
    await migrateSchema(url)
    expect(await ask(url, 'select from dure.staged')).toEqual([])
    expect(await (await openOn(url)).queue('jobs').count(PATIENT)).toMatchObject({ waiting: 1 })
  })

  test('the script of the previous release fails on a migrated store', async () => {
    const url = await createDatabase(server.url)
    const old = await openOld(url)
    await migrateSchema(url)
    const path = join(openRelease(previousRelease).program, '../../../engines/postgres/schema/schema-sql.js')
    const { schemaSql } = await import(pathToFileURL(path).href)
    await expect(ask(url, schemaSql('"dure"', "'dure'"))).rejects.toThrow('"dure.commit" is not unique')
    await expect(old.store.put(KEY, VALUE, PATIENT)).rejects.toThrow('does not exist')
  })

  test("the script leaves an application's objects in the schema alone", async () => {
    const url = await createDatabase(server.url)
    await ask(url, SCRIPT)
    await ask(
      url,
      `create table dure.client (name text); create function dure.stage(new_requests int) returns int language sql as 'select 1'`,
    )
    await ask(url, SCRIPT)
    await ask(url, 'select dure.stage(1) from dure.client')
    await expectServed(await openOn(url), url)
  })

  test('dure copy refuses a source of an older format, and gives its target the current one', async () => {
    const [from, to] = [await createDatabase(server.url), await createDatabase(server.url)]
    await createOldSchema(from, 'd0fd73ef-job')
    const before = dump(from)
    const copy = (...flags: readonly string[]) => runInProcess(['copy', '--from', from, '--to', to, ...flags])
    expect((await copy('--seal')).stderr.replaceAll(/\s+/g, ' ')).toContain('has format 8')
    expect(dump(from)).toBe(before)
    await migrateSchema(from)
    expect(await copy()).toMatchObject({ code: 0 })
    expect(await ask(to, 'select format from dure.state')).toEqual([{ format: 9 }])
  })
})
