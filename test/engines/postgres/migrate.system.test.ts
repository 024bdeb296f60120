import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { open } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { createOldSchema } from '../../support/releases/old-schemas.ts'
import { migrateSchema } from '../../support/servers/migrate-schema.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'

const PATIENT = { timeoutMs: 30_000 }

describe.runIf(requirePostgres())('migrations of the PostgreSQL schema', () => {
  const server = new PostgresServer()
  beforeAll(() => server.start())
  afterAll(() => server[Symbol.asyncDispose]())

  async function connect(application_name?: string): Promise<pg.Client> {
    const client = new pg.Client({ connectionString: server.url, application_name })
    await client.connect()
    onTestFinished(() => client.end())
    return client
  }

  const migrate = (...args: readonly string[]) => runInProcess(['migrate', ...args])

  test('commands use the schema that DURE_POSTGRES_SCHEMA names', async () => {
    const env = { DURE_POSTGRES_SCHEMA: 'named' }
    const run = (...args: readonly string[]) => runInProcess(['--postgres', server.url, ...args], { env })
    expect((await run('migrate')).stderr).toContain('has format 9')
    await using dure = await open({ engine: postgres({ url: server.url, schema: 'named' }) })
    await dure.keyspace('default').put('greeting', 'hello', PATIENT)
    expect((await run('get', 'greeting', '--timeout-ms', '30000')).stdout).toContain('hello')
  })

  test.each(['missing', 'old'])(
    'a role without DDL rights gets an error with the remedy if the schema is %s',
    async (schema) => {
      const [owner, role] = [await connect(), `user_of_${schema}`]
      await owner.query(`create role ${role} login`)
      if (schema === 'old') {
        await createOldSchema(server.url, 'df238f8', schema)
        await owner.query(`grant usage on schema old to ${role}`)
      }
      const url = server.url.replace('app@', `${role}@`)
      await using dure = await open({ engine: postgres({ url, schema }) })
      const state = schema === 'old' ? 'may not use' : 'is missing'
      await expect(dure.cursor()).rejects.toMatchObject({
        code: 'invalid',
        message: expect.stringMatching(`${state}.*dure migrate --sql --schema ${schema} --role`),
      })

      const { stdout: script } = await migrate('--sql', '--schema', schema, '--role', role)
      for (let run = 0; run < 2; run++) await owner.query(script)
      if (schema === 'old') {
        await expect(dure.cursor()).rejects.toThrow('has not finished')
        expect(await migrate('--engine', url, '--schema', schema, '--timeout-ms', '30000')).toMatchObject({
          code: 0,
        })
      }
      const jobs = dure.queue<number, number>('jobs')
      await using _worker = await jobs.work(({ data }) => data + 1)
      await dure.lock('lock', () => dure.keyspace('keys').put('a', 1, { ttlMs: 100, idempotencyKey: '주문' }))
      expect(await (await jobs.add(1)).result({ waitMs: 20_000 })).toBe(2)
      const tx = await connect()
      await tx.query(`set role ${role}; begin`)
      await jobs.add(2, { tx })
      await tx.query('commit')
      await expect.poll(() => jobs.count(), { timeout: 20_000 }).toMatchObject({ waiting: 0, running: 0 })
    },
  )

  test('a role with grants on single tables of 3f3a729 keeps working after the upgrade', async () => {
    await createOldSchema(server.url, '3f3a729', 'granted')
    await (await connect()).query(`create role granted login; grant usage on schema granted to granted;
      grant select, insert, update, delete on all tables in schema granted to granted;
      grant usage, update on all sequences in schema granted to granted`)
    await migrate('--engine', server.url, '--schema', 'granted')
    await using dure = await open({
      engine: postgres({ url: server.url.replace('app@', 'granted@'), schema: 'granted' }),
    })
    expect((await dure.keyspace('keys').put('a', 1)).version).toBeLessThan(100)
  })

  test('the owner and a writer of 72005c79 may call the functions that an administrator adds', async () => {
    const admin = await connect()
    await admin.query('create role keeper login; create role writer login')
    await admin.query('create database hardened owner keeper')
    const urlOf = (role: string) => server.url.replace('app@', `${role}@`).replace(/postgres$/, 'hardened')
    await createOldSchema(urlOf('keeper'), '72005c79')
    const tx = new pg.Client(urlOf('app'))
    await tx.connect()
    onTestFinished(() => tx.end())
    await tx.query(`alter default privileges revoke execute on routines from public;
      grant usage on schema dure to writer; grant execute on function dure.add_job to writer;
      grant select, insert, update, delete on all tables in schema dure to writer;
      grant usage, update on all sequences in schema dure to writer`)
    await using dure = await open({ engine: postgres({ url: urlOf('writer') }) })
    await expect(migrateSchema(urlOf('writer'))).rejects.toMatchObject({
      code: 'invalid',
      message: expect.stringMatching('has format 8, but this role may not change it.*dure migrate --sql'),
    })

    await migrate('--engine', urlOf('app'))
    await using owner = await open({ engine: postgres({ url: urlOf('keeper') }) })
    for (const [role, client] of Object.entries({ keeper: owner, writer: dure })) {
      await client.lock(role, async (holding) => {
        await tx.query(`set role ${role}; begin isolation level serializable`)
        await tx.query(`select dure.add_job($1, unique_key => 'a')`, [role])
        await client.transact(() => {}, { ...PATIENT, tx, holding })
        await tx.query('commit')
      })
      expect(await client.queue(role).count(PATIENT)).toMatchObject({ waiting: 1 })
    }
  })

  test('dure migrate creates and upgrades the schema of an engine address', async () => {
    await createOldSchema(server.url, 'df238f8', 'upgraded')
    const run = async (schema: string) =>
      JSON.parse(
        (await migrate('--engine', server.url, '--schema', schema, '--role', 'app', '--json')).stdout,
      )
    expect(await run('created')).toMatchObject({ before: 0, format: 9 })
    expect(await run('created')).toMatchObject({ before: 9 })
    expect(await run('upgraded')).toMatchObject({ before: 8, format: 9 })
    expect(await migrate()).toMatchObject({ code: 3, stderr: expect.stringContaining('--postgres') })
    expect(await migrate('--sql', '--schema', 'a"b')).toMatchObject({ code: 64, stdout: '' })
  })

  test.each([
    ['the commit lock', 'held_commit'],
    ['a table lock', 'held_table'],
  ])('a migration behind a transaction with %s names its session, and then completes', async (_, schema) => {
    await createOldSchema(server.url, 'df238f8', schema)
    const tx = await connect('checkout')
    const { pid } = (await tx.query('select pg_backend_pid() as pid')).rows[0]
    await tx.query('begin')
    if (schema === 'held_commit')
      await tx.query(`select pg_advisory_xact_lock(hashtextextended('dure ${schema}', 0))`)
    else await tx.query(`select from ${schema}.state; delete from ${schema}.lease where false`)

    await using dure = await open({ engine: postgres({ url: server.url, schema }) })
    await expect
      .poll(() => migrateSchema(server.url, schema, 2_500).then(() => 'no error', String), {
        timeout: 30_000,
      })
      .toMatch(
        `the migration is waiting for the transaction of session ${pid} (checkout, idle in transaction`,
      )
    await tx.query('commit')
    await migrateSchema(server.url, schema)
    expect((await dure.keyspace('keys').get('a', PATIENT)).exists).toBe(false)
  })
})
