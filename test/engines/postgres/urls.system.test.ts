import { chownSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import pg from 'pg'
import { afterAll, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest'
import { postgres as database } from '../../../src/entries/databases.ts'
import { open } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { freePorts } from '../../../src/proof/clusters/free-ports.ts'
import { Certificates } from '../../support/servers/certificates.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'

describe.runIf(requirePostgres())('PostgreSQL URLs as libpq reads them', () => {
  /** `secure` has a certificate of a private authority. `plain` has no TLS, and its database `frozen` is read-only. */
  const [secure, plain] = [new PostgresServer(), new PostgresServer()]
  let certificates: Certificates
  let warnings: string[]

  beforeAll(async () => {
    certificates = new Certificates()
    await Promise.all([secure.start(), plain.start()])
    for (const server of [secure, plain]) await ask(server.url, 'create database frozen')
    await ask(plain.url, 'alter database frozen set default_transaction_read_only = on')
    const directory = await ask(secure.url, 'show data_directory')
    const { uid, gid } = statSync(directory)
    for (const name of ['server.crt', 'server.key']) {
      writeFileSync(join(directory, name), certificates.read(name), { mode: 0o600 })
      chownSync(join(directory, name), uid, gid)
    }
    writeFileSync(
      join(directory, 'pg_hba.conf'),
      'hostssl all strict 127.0.0.1/32 trust\nhost all app 127.0.0.1/32 trust\n',
    )
    for (const text of [
      'create role strict login superuser',
      'alter system set ssl = on',
      'select pg_reload_conf()',
    ])
      await ask(secure.url, text)
    await vi.waitFor(async () => expect(await ask(secure.url, 'show ssl')).toBe('on'), 10_000)
  })
  afterAll(async () => {
    await Promise.all([secure, plain].map((server) => server[Symbol.asyncDispose]()))
    certificates[Symbol.dispose]()
  })
  beforeEach(() => {
    warnings = []
    const spy = vi
      .spyOn(process, 'emitWarning')
      .mockImplementation((text) => void warnings.push(String(text)))
    return () => spy.mockRestore()
  })

  async function ask(url: string, text: string): Promise<string> {
    const client = new pg.Client(url)
    await client.connect()
    const { rows } = await client.query(text).finally(() => client.end())
    return String(Object.values(rows[0] ?? {})[0])
  }

  /** Runs an expression on several new connections at once. */
  async function select(url: string, expression: string): Promise<unknown> {
    const db = database(url)
    const one = () =>
      db.transaction(async (sql) => (await sql.query(`select ${expression} as value`)).rows[0]!.value)
    const values = await Promise.all([one(), one(), one()]).finally(() => db.close())
    expect(new Set(values).size).toBe(1)
    return values[0]
  }

  const isEncrypted = (url: string) =>
    select(url, '(select ssl from pg_stat_ssl where pid = pg_backend_pid())')
  const hostOf = ({ url }: PostgresServer) => new URL(url).host

  test.each(['require', 'prefer', 'allow'])(
    'sslmode=%s accepts a private certificate, and warns once',
    async (mode) => {
      expect(await isEncrypted(`${secure.url}?sslmode=${mode}`)).toBe(true)
      expect(warnings).toEqual([expect.stringContaining("does not fully verify the server's certificate")])
    },
  )

  test('sslmode=prefer falls back to plaintext with a warning, and require does not', async () => {
    expect(await isEncrypted(`${plain.url}?sslmode=prefer`)).toBe(false)
    expect(warnings).toEqual([expect.stringContaining('is not encrypted')])
    await expect(isEncrypted(`${plain.url}?sslmode=require`)).rejects.toThrow('does not support SSL')
  })

  test('there is no warning for a verified certificate, or for an explicit choice', async () => {
    const root = `sslrootcert=${certificates.path('ca.crt')}`
    const verified = ['require', 'verify-ca', 'verify-full'].map((mode) => `sslmode=${mode}&${root}`)
    for (const query of [...verified, root, 'sslmode=no-verify', 'sslmode=require&uselibpqcompat=true'])
      expect(await isEncrypted(`${secure.url}?${query}`), query).toBe(true)
    expect(await isEncrypted(secure.url)).toBe(false)
    expect(await isEncrypted(secure.url.replace('app@', 'strict@'))).toBe(true)
    expect(warnings).toEqual([])
  })

  test('modes that verify refuse an unknown authority', async () => {
    using other = new Certificates()
    const wrongRoot = `sslmode=require&sslrootcert=${other.path('ca.crt')}`
    for (const query of [
      'sslmode=verify-full',
      'sslmode=verify-ca',
      'ssl=true',
      'sslmode=require&sslrootcert=system',
      wrongRoot,
    ])
      await expect(isEncrypted(`${secure.url}?${query}`), query).rejects.toThrow(/certificate/)
  })

  test('target_session_attrs chooses among the hosts that respond', async () => {
    const [closed] = await freePorts(1)
    const url = `postgres://app@127.0.0.1:${closed},${hostOf(plain)},${hostOf(secure)}/frozen`
    const portOf = (attrs: string) =>
      select(`${url}?target_session_attrs=${attrs}`, 'inet_server_port()::text')
    expect(await portOf('read-write')).toBe(new URL(secure.url).port)
    for (const attrs of ['any', 'read-only', 'prefer-standby'])
      expect(await portOf(attrs), attrs).toBe(new URL(plain.url).port)
    await expect(portOf('standby')).rejects.toMatchObject({ code: 'unavailable' })
  })

  test('the engine and dure.databases read the same URL', async () => {
    const [closed] = await freePorts(1)
    const url = `postgres://app@127.0.0.1:${closed},${hostOf(secure)}/postgres?sslmode=require&target_session_attrs=read-write`
    await using dure = await open({ engine: postgres({ url }) })
    await dure.keyspace('keys').put('a', 1)
    await using db = dure.databases({ primary: url })
    expect((await db.pool.query('select 1 as one')).rows).toEqual([{ one: 1 }])
    await expect.poll(async () => (await db.status()).map(({ role }) => role)).toEqual(['unknown', 'primary'])
  })
})
