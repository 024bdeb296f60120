import { Call } from '../../../engines/core/call.ts'
import { text, utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { CallOptions, KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import { absent, versionFromNumber } from '../../../ports/key-value/version.ts'
import { loadDriverPackage } from '../../../runtime/node/load-driver.ts'
import { ReplicatedMariadb } from '../../../sql/dialects/mariadb/replicas/replicated-mariadb.ts'
import { ReplicatedDatabase } from '../../../sql/dialects/postgres/replicas/replicated-database.ts'
import { SqlSession, SqlSessions } from '../../../sql/replicas/sql-sessions.ts'
import { testMariadb } from '../mariadb/test-mariadb.ts'
import { testPostgres } from '../postgres/test-postgres.ts'
import { checkSqlOptions, replacingPostgres, sqlUnderTest } from './sql-under-test.ts'
import type { EngineOptions, TestedEngine } from './tested-engine.ts'

const COLUMNS = '(name varchar(200) primary key, value text not null, version int not null)'
const TIMEOUT_MS = 5_000

/** One simulated application process's client for the test table. */
interface Table {
  read(name: string): Promise<Readonly<Record<string, unknown>> | undefined>
  /** Returns the row's new version. */
  write(name: string, value: string): Promise<number>
  close(): Promise<void>
}

/** Starts PostgreSQL with asynchronous replicas as the engine under test. Clients use it through `dure.databases`. */
export async function openPostgresReplicas(options: EngineOptions): Promise<TestedEngine> {
  checkSqlOptions(options)
  const surroundings = surroundingsOf('pg')
  const servers = await testPostgres({ replicas: options.nodes - 1, logDirectory: options.directory })
  await servers.query('1', `create table noted ${COLUMNS}`)
  const [primary, ...replicas] = servers.urls as [string, ...string[]]
  const write =
    'insert into noted values ($1, $2, 1) on conflict (name) do update set value = $2, version = noted.version + 1 returning version'
  return {
    ...sqlUnderTest(servers, options.directory, replacingPostgres(servers, 'stop')),
    ...visitors(surroundings.sessions, servers, () => {
      const db = new ReplicatedDatabase({ primary, replicas }, surroundings)
      return {
        read: async (name) => (await db.pool.query('select * from noted where name = $1', [name])).rows[0],
        write: async (name, value) => (await db.pool.query(write, [name, value])).rows[0].version,
        close: () => db.close(),
      }
    }),
  }
}

/** Starts MariaDB with replicas as the engine under test. Clients use it through `dure.databases`. */
export async function openMariadbReplicas(options: EngineOptions): Promise<TestedEngine> {
  checkSqlOptions(options)
  const surroundings = surroundingsOf('mysql2')
  const servers = await testMariadb({ replicas: options.nodes - 1, logDirectory: options.directory })
  await servers.query('1', `create table app.noted ${COLUMNS}`)
  const [primary, ...replicas] = servers.urls as [string, ...string[]]
  const write =
    'insert into noted values (?, ?, last_insert_id(1)) on duplicate key update value = values(value), version = last_insert_id(version + 1)'
  return {
    ...sqlUnderTest(servers, options.directory, (_, others) =>
      servers.promote(others[options.random.integer(0, others.length - 1)]!),
    ),
    ...visitors(surroundings.sessions, servers, () => {
      const db = new ReplicatedMariadb({ kind: 'mariadb', primary, replicas }, surroundings)
      const pool = db.pool.promise()
      return {
        read: async (name) =>
          (
            (await pool.query('select * from noted where name = ?', [name]))[0] as Record<string, unknown>[]
          )[0],
        write: async (name, value) =>
          ((await pool.query(write, [name, value]))[0] as { insertId: number }).insertId,
        close: () => db.close(),
      }
    }),
  }
}

/**
 * Returns the dependencies of a replicated database client. It loads the driver, so call it before starting any server:
 * a missing driver then fails the test early.
 */
function surroundingsOf(name: 'pg' | 'mysql2') {
  const driver = loadDriverPackage(name, 'tests of replicas')
  return { sessions: new SqlSessions(), loadDriver: () => driver, reporter: () => () => undefined }
}

/**
 * Creates the test's clients. Each acts as a website visitor with a session cookie, whose requests alternate between
 * two connection pools, as if they reached two application processes.
 */
function visitors(
  sessions: SqlSessions,
  servers: { close(): Promise<void> },
  open: () => Table,
): Pick<TestedEngine, 'storeOf' | 'close'> {
  const tables = [open(), open()]
  const stores: Pick<KeyValueStore, 'get' | 'put'>[] = []
  return {
    // The cast is safe: the only workload that these engines support calls no other methods.
    storeOf: (worker) => (stores[worker] ??= visitor(sessions, tables)) as KeyValueStore,
    async close() {
      await servers.close()
      await Promise.all(tables.map((table) => table.close()))
    },
  }
}

function visitor(sessions: SqlSessions, tables: readonly Table[]): Pick<KeyValueStore, 'get' | 'put'> {
  let cookie = ''
  let requests = 0
  async function request<Result>(
    options: CallOptions | undefined,
    run: (table: Table) => Promise<Result>,
  ): Promise<Result> {
    const session = new SqlSession(cookie)
    const call = new Call(options?.timeoutMs ?? TIMEOUT_MS, 'the database did not respond')
    call.isOutcomeUnknown = true
    const ended = await call.waitForShared(
      sessions.run(session, () => run(tables[requests++ % tables.length]!)),
    )
    cookie = session.toString()
    if (ended === undefined) throw call.timeoutError()
    if ('value' in ended) return ended.value
    throw new DureError('unavailable', String(ended.error), { outcome: 'unknown', cause: ended.error })
  }
  return {
    async get(key, options) {
      const row = await request(options, (table) => table.read(text(key)))
      if (row === undefined) return { exists: false, value: undefined, version: absent }
      return { exists: true, value: utf8(String(row.value)), version: versionFromNumber(Number(row.version)) }
    },
    async put(key, value, options) {
      return {
        version: versionFromNumber(await request(options, (table) => table.write(text(key), text(value)))),
      }
    },
  }
}
