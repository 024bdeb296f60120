import { chownSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import { join } from 'node:path'
import pg from 'pg'
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest'
import { urlPool } from '../../../src/drivers/postgres/url-pool.ts'
import { libpqConnection } from '../../../src/engines/postgres/stores/libpq-connection.ts'
import { postgres as database } from '../../../src/entries/databases.ts'
import { open } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { freePorts } from '../../../src/proof/clusters/free-ports.ts'
import { Certificates } from '../../support/servers/certificates.ts'
import { PostgresServer, requirePostgres, runPostgresProgram } from '../../support/servers/postgres-server.ts'
import { eventually } from '../../support/waiting.ts'

const IS_ENCRYPTED = '(select ssl from pg_stat_ssl where pid = pg_backend_pid())'

describe.runIf(requirePostgres())('PostgreSQL URLs as libpq reads them', () => {
  /** `secure` has a certificate of a private authority. `plain` has no TLS, and its database `frozen` is read-only. */
  const [secure, plain] = [new PostgresServer(`password_encryption = 'scram-sha-256'`), new PostgresServer()]
  let certificates: Certificates
  let hba: string

  beforeAll(async () => {
    certificates = new Certificates()
    await Promise.all([secure.start(), plain.start()])
    for (const server of [secure, plain]) await ask(server.url, 'create database frozen')
    await ask(plain.url, 'alter database frozen set default_transaction_read_only = on')
    const directory = await ask(secure.url, 'show data_directory')
    const { uid, gid } = statSync(directory)
    for (const name of ['server.crt', 'server.key', 'ca.crt']) {
      writeFileSync(join(directory, name), certificates.read(name), { mode: 0o600 })
      chownSync(join(directory, name), uid, gid)
    }
    const roles = ['strict', 'clear', 'scram', 'simple', 'client']
    hba = join(directory, 'pg_hba.conf')
    const rules = [
      'hostssl all strict 127.0.0.1/32 trust',
      'hostnossl all clear 127.0.0.1/32 trust',
      'hostssl all scram 127.0.0.1/32 scram-sha-256',
      'hostssl all simple 127.0.0.1/32 password',
      'hostssl all client 127.0.0.1/32 cert',
      'host all app 127.0.0.1/32 trust',
    ]
    writeFileSync(hba, `${rules.join('\n')}\n`)
    for (const text of [
      ...roles.map((role) => `create role ${role} login superuser password 'secret'`),
      `alter system set ssl_ca_file = 'ca.crt'`,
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
  afterEach(() => void vi.unstubAllEnvs())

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

  const isEncrypted = (url: string) => select(url, IS_ENCRYPTED)
  const hostOf = ({ url }: PostgresServer) => new URL(url).host

  const as = (role: string): string => secure.url.replace('app@', `${role}:secret@`)
  /** The certificate names only the IP address. */
  const byOtherName = (): string => secure.url.replace('127.0.0.1', 'localhost')
  const root = (): string => `sslrootcert=${certificates.path('ca.crt')}`

  test.each(['', 'sslmode=prefer', 'sslmode=allow'])(
    '"%s" uses TLS if the server offers it',
    async (query) => {
      expect(await isEncrypted(`${secure.url}?${query}`)).toBe(true)
      expect(await isEncrypted(`${plain.url}?${query}`)).toBe(false)
    },
  )

  test('every connection of the engine uses TLS by default, also the one for notifications', async () => {
    await using dure = await open({ engine: postgres({ url: `${secure.url}?application_name=engine` }) })
    await using watch = dure.keyspace('keys').watch({ prefix: 'quiet' })
    void watch[Symbol.asyncIterator]()
      .next()
      .catch(() => {})
    const count = (where: string) =>
      ask(
        secure.url,
        `select count(*) from pg_stat_ssl join pg_stat_activity using (pid) where application_name = 'engine' and ${where}`,
      )
    await eventually(async () => expect(await count(`query ilike '%listen %'`)).not.toBe('0'))
    expect(await count('not ssl')).toBe('0')
  })

  test('by default, a pool follows a pg_hba.conf that forbids TLS, and later demands it', async () => {
    expect(await isEncrypted(as('strict'))).toBe(true)
    await using db = urlPoolOf(as('clear'))
    expect(await db.isEncrypted()).toBe(false)
    writeFileSync(hba, readFileSync(hba, 'utf8').replace('hostnossl', 'hostssl'))
    await ask(secure.url, 'select pg_reload_conf()')
    await eventually(() => expect(ask(as('clear'), 'select')).rejects.toThrow('pg_hba'))
    expect(await db.isEncrypted()).toBe(true)
  })

  test('a server that has answered may take long to admit a client, and a silent one may not', async () => {
    const connectAfter = async (firstMs: number, laterMs: number, query = '') => {
      await using proxy = createServer((client) => {
        const server = connect(Number(new URL(plain.url).port), '127.0.0.1')
        let answers = 0
        server.on('data', (data) => setTimeout(() => client.write(data), answers++ ? laterMs : firstMs))
        client.on('error', () => {}).on('close', () => server.destroy())
        client.pipe(server.on('error', () => {}))
      })
      await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve))
      const url = Object.assign(new URL(plain.url + query), { port: (proxy.address() as AddressInfo).port })
      await (await urlPool(pg, url.href, {}, 2_000).connect()).end()
    }
    await Promise.all([
      connectAfter(0, 3_000),
      expect(connectAfter(5_000, 0)).rejects.toThrow('timeout expired'),
      expect(connectAfter(0, 3_000, '?connect_timeout=1')).rejects.toThrow('timeout expired'),
    ])
  })

  /** Opens a new connection for each question. */
  function urlPoolOf(url: string) {
    const { pool } = urlPool(pg, url, { maxUses: 1 }, 5_000)
    return {
      isEncrypted: async () => (await pool.query(`select ${IS_ENCRYPTED} as ssl`)).rows[0].ssl,
      [Symbol.asyncDispose]: () => pool.end(),
    }
  }

  test('a certificate is accepted if it is verified, or if the URL says what not to verify', async () => {
    const verified = ['require', 'verify-ca', 'verify-full'].map((mode) => `sslmode=${mode}&${root()}`)
    for (const query of [...verified, root(), 'sslmode=no-verify', 'sslmode=require&uselibpqcompat=true'])
      expect(await isEncrypted(`${secure.url}?${query}`), query).toBe(true)
    expect(await isEncrypted(`${byOtherName()}?sslmode=verify-ca&${root()}`)).toBe(true)
    for (const query of ['sslmode=disable', 'ssl=false'])
      expect(await isEncrypted(`${secure.url}?${query}`), query).toBe(false)
  })

  test('modes that verify refuse an unknown authority, and say what to write', async () => {
    using other = new Certificates()
    for (const query of [
      'sslmode=require',
      'sslmode=verify-full',
      'sslmode=verify-ca',
      'ssl=true',
      'sslmode=require&sslrootcert=system',
      `sslmode=require&sslrootcert=${other.path('ca.crt')}`,
    ])
      await expect(isEncrypted(`${secure.url}?${query}`), query).rejects.toThrow('Add sslrootcert=FILE')
  })

  test('sslmode=require refuses a certificate for another host, and a server without TLS', async () => {
    await using dure = await open({ engine: postgres({ url: `${byOtherName()}?sslmode=require&${root()}` }) })
    await expect(dure.keyspace('keys').get('a')).rejects.toThrow('or sslmode=verify-ca with sslrootcert')
    await expect(isEncrypted(`${plain.url}?sslmode=require`)).rejects.toThrow('does not support SSL')
  })

  test('the variables of libpq apply unless the URL decides', async () => {
    vi.stubEnv('PGSSLMODE', 'require')
    await expect(isEncrypted(secure.url)).rejects.toThrow('certificate')
    expect(await isEncrypted(`${secure.url}?sslmode=disable`)).toBe(false)
    vi.stubEnv('PGSSLROOTCERT', certificates.path('ca.crt'))
    vi.stubEnv('PGSSLCERT', certificates.path('client.crt'))
    vi.stubEnv('PGSSLKEY', certificates.path('client.key'))
    expect(await isEncrypted(as('client'))).toBe(true)
  })

  test('a certificate file that cannot be read fails the call', async () => {
    await expect(isEncrypted(`${secure.url}?sslrootcert=missing.crt`)).rejects.toMatchObject({
      code: 'invalid',
    })
  })

  test('channel_binding=require accepts only SCRAM over TLS', async () => {
    expect(await isEncrypted(`${as('scram')}?sslmode=require&channel_binding=require&${root()}`)).toBe(true)
    for (const url of [as('simple'), secure.url, plain.url])
      await expect(isEncrypted(`${url}?channel_binding=require`), url).rejects.toThrow('SCRAM-SHA-256-PLUS')
  })

  test('the option pool.ssl of dure.databases adds to the URL', async () => {
    await using dure = await open({ engine: postgres({ url: plain.url }) })
    const ssl = {
      ca: certificates.read('ca.crt'),
      cert: certificates.read('client.crt'),
      key: certificates.read('client.key'),
    }
    await using db = dure.databases({ primary: `${as('client')}?sslmode=require`, pool: { ssl } })
    expect((await db.pool.query(`select ${IS_ENCRYPTED} as ssl`)).rows).toEqual([{ ssl: true }])
    expect(() => dure.databases({ primary: `${secure.url}?sslmode=disable`, pool: { ssl } })).toThrow(
      'contradicts',
    )
  })

  test('psql verifies the server as Dure does, when it moves a store', () => {
    const psql = (query: string): string => {
      using connection = libpqConnection(`${secure.url}?${query}`)
      for (const [name, value] of Object.entries(connection.env)) vi.stubEnv(name, value)
      return runPostgresProgram('psql', ['-Atc', `select ${IS_ENCRYPTED}`, connection.url]).trim()
    }
    expect(psql('schema=public&sslmode=no-verify')).toBe('t')
    expect(psql(`sslmode=require&${root()}`)).toBe('t')
    vi.unstubAllEnvs()
    expect(() => psql('sslmode=require')).toThrow('certificate verify failed')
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
    const url = `postgres://app@127.0.0.1:${closed},${hostOf(secure)}/postgres?sslmode=no-verify&target_session_attrs=read-write`
    await using dure = await open({ engine: postgres({ url }) })
    await dure.keyspace('keys').put('a', 1)
    await using db = dure.databases({ primary: url })
    expect((await db.pool.query('select 1 as one')).rows).toEqual([{ one: 1 }])
    await expect.poll(async () => (await db.status()).map(({ role }) => role)).toEqual(['unknown', 'primary'])
  })
})
