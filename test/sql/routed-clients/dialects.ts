import mysql2 from 'mysql2'
import pg from 'pg'
import type { Dure } from '../../../src/app/dure.ts'
import type { DatabaseServer } from '../../../src/ports/sql/database-server.ts'
import { testPostgres } from '../../../src/proof/clusters/postgres/test-postgres.ts'
import { ask } from '../../support/servers/ask.ts'
import { requirePostgres } from '../../support/servers/postgres-server.ts'
import { tested } from '../../support/servers/tested-server.ts'
import { mysql2Programs, pgPrograms } from './programs.ts'

interface Queryable {
  /** Returns the rows, or a summary of what the statement did. */
  query(text: string, timeoutMs?: number): Promise<unknown>
}

/** The part of a pool that pg and mysql2 have in common. */
export interface TestPool extends Queryable, AsyncDisposable {
  readonly driverPool: pg.Pool | mysql2.Pool
  connect(): Promise<Queryable & { release(): void }>
}

/** A primary and a replica. Each of their databases has the table `item`. */
export interface TestServers {
  urlsOf(database: string): string[]
  plain(url: string): TestPool
  replicated(
    dure: Dure,
    urls: string[],
    waitMs?: number,
  ): TestPool & { status(): Promise<readonly DatabaseServer[]> }
  sharded(dure: Dure, urls: string[]): TestPool
  setReplaying(isReplaying: boolean): Promise<unknown>
  close(): Promise<void>
}

const DATABASES = ['plain', 'replicated', 'sharded']
const serverOptions = ([primary, ...replicas]: string[]) => ({ primary: primary!, replicas })

function fromPg(pool: pg.Pool): TestPool {
  const queryOn = (target: pg.Pool | pg.PoolClient) => async (text: string, timeoutMs?: number) => {
    const result = await target.query({ text, ...(timeoutMs && { query_timeout: timeoutMs }) })
    return [result]
      .flat()
      .flatMap(({ fields, rows, command, rowCount }) => (fields.length > 0 ? rows : [command, rowCount]))
  }
  return {
    driverPool: pool,
    query: queryOn(pool),
    async connect() {
      const client = await pool.connect()
      return { query: queryOn(client), release: () => client.release() }
    },
    [Symbol.asyncDispose]: () => pool.end(),
  }
}

function fromMysql2(base: mysql2.Pool): TestPool {
  const pool = base.promise()
  const queryOn = (target: Pick<typeof pool, 'query'>) => async (sql: string, timeoutMs?: number) => {
    const [result] = await target.query({ sql, ...(timeoutMs && { timeout: timeoutMs }) })
    return [result].flat().map((each) => ('affectedRows' in each ? each.affectedRows : each))
  }
  return {
    driverPool: base,
    query: queryOn(pool),
    async connect() {
      const connection = await pool.getConnection()
      return { query: queryOn(connection), release: () => connection.release() }
    },
    [Symbol.asyncDispose]: () => pool.end(),
  }
}

async function startPostgres(): Promise<TestServers> {
  const servers = await testPostgres({ replicas: 1 })
  const urlsOf = (name: string) => servers.urls.map((url) => url.replace(/postgres$/, name))
  for (const name of DATABASES) {
    await ask(servers.urls[0]!, `create database ${name}`)
    // The deferred constraint makes some commits fail.
    await ask(urlsOf(name)[0]!, 'create table item (id int primary key, n int unique initially deferred)')
  }
  return {
    urlsOf,
    plain: (connectionString) => fromPg(new pg.Pool({ connectionString })),
    replicated(dure, urls, waitMs = 5) {
      const db = dure.databases({ ...serverOptions(urls), waitMs })
      return { ...fromPg(db.pool), status: () => db.status() }
    },
    sharded: (dure, urls) =>
      fromPg(dure.databases({ shards: { a: serverOptions(urls) }, waitMs: 5 }).on(1).pool),
    setReplaying: (isOn) => ask(servers.urls[1]!, `select pg_wal_replay_${isOn ? 'resume' : 'pause'}()`),
    close: () => servers.close(),
  }
}

async function startMariadb(): Promise<TestServers> {
  const servers = await tested.start({ replicas: 1 })
  for (const name of DATABASES) {
    await servers.query('1', `create database ${name}`)
    await servers.query('1', `grant all on ${name}.* to app@'127.0.0.1'`)
    await servers.query('1', `create table ${name}.item (id int primary key, n int unique)`)
  }
  const [kind, pool] = [tested.kind, { multipleStatements: true, timezone: '+09:00' }] as const
  return {
    urlsOf: (name) => servers.urls.map((url) => url.replace(/app$/, name)),
    plain: (uri) => fromMysql2(mysql2.createPool({ uri, ...pool })),
    replicated(dure, urls, waitMs = 5) {
      const db = dure.databases({ kind, ...serverOptions(urls), pool, waitMs })
      return { ...fromMysql2(db.pool), status: () => db.status() }
    },
    sharded: (dure, urls) =>
      fromMysql2(dure.databases({ kind, shards: { a: serverOptions(urls) }, pool, waitMs: 5 }).on(1).pool),
    setReplaying: (isOn) => servers.query('2', `${isOn ? 'start' : 'stop'} replica sql_thread`),
    close: () => servers.close(),
  }
}

/** `statements` are those that only this dialect accepts on a shard. */
export const dialects = [
  {
    name: 'PostgreSQL',
    isInstalled: requirePostgres,
    start: startPostgres,
    sleep: 'pg_sleep',
    splitsQueries: true,
    programs: pgPrograms,
    statements: [
      'end',
      'abort',
      'commit and chain',
      'rollback and chain',
      'begin isolation level repeatable read',
      "set local lock_timeout = '9s'",
      'lock table item in row share mode',
      'insert into item values (#, #); insert into item values (#, #)',
      'insert into item values (#, #); commit',
      'insert into item values (#, #); rollback',
      '/* a /* nested */ comment */ begin; insert into item values (#, #); end',
      '/*/ -- */ -- line\rbegin',
    ],
  },
  {
    name: tested.name,
    isInstalled: tested.isInstalled,
    start: startMariadb,
    sleep: 'sleep',
    splitsQueries: false,
    programs: mysql2Programs,
    statements: ['replace into item values (#, #)'],
  },
].filter(({ name }) => !tested.isMysql || name === tested.name)
