/** Everything that differs between PostgreSQL and MariaDB. */

import type { Dure, MergeOptions, ShardTables } from 'dure'
import { testMariadb, testPostgres } from 'dure/testing'
import { type Dialect, MysqlDialect, PostgresDialect } from 'kysely'
import mysql2 from 'mysql2'
import pg from 'pg'

/** The part of the shard API that the example uses, with a kysely dialect in place of each pool. */
export interface Shards extends AsyncDisposable {
  readonly on: (user: string) => Dialect
  readonly each: (run: (dialect: Dialect, name: string) => Promise<unknown>) => Promise<void>
  readonly search: <Row extends object>(text: string, options: MergeOptions) => Promise<Row[]>
  readonly rebalance: (tables: ShardTables, options?: { without: string[] }) => Promise<void>
  /** Compares strings byte by byte, so that groups from different shards can be merged. */
  readonly exactly: string
}

const addresses = (names: readonly string[], url: string) =>
  Object.fromEntries(names.map((name) => [name, new URL(`/${name}`, url).href]))

export async function onPostgres(dure: Dure) {
  console.log(
    'Starting PostgreSQL from npm packages, with two replicas. They lag by 20 ms, as if in another data center.',
  )
  const servers = await testPostgres({ replicas: 2, lagMs: 20 })
  const [primary, ...replicas] = servers.urls as [string, ...string[]]
  return {
    servers,
    bare(connectionString: string) {
      const pool = createPool(connectionString)
      return { dialect: new PostgresDialect({ pool }), end: () => pool.end() }
    },
    routed() {
      const db = dure.databases({ primary, replicas })
      return { db, dialect: new PostgresDialect({ pool: db.pool }) }
    },
    async replacePrimary() {
      await servers.stop('1')
      await servers.promote('2')
      await servers.start('1')
    },
    async sharded(names: readonly string[]): Promise<Shards> {
      const admin = createPool(servers.urls[1]!)
      for (const name of names) await admin.query(`create database ${name}`)
      await admin.end()
      const shards = dure.databases({ shards: addresses(names, servers.urls[1]!) })
      return {
        on: (user) => new PostgresDialect({ pool: shards.on(user).pool }),
        each: (run) => shards.each(({ pool }, name) => run(new PostgresDialect({ pool }), name)),
        search: (text, options) => shards.search((pool) => pool.query(text), options),
        rebalance: (tables, options) => shards.rebalance(tables, options),
        exactly: '',
        [Symbol.asyncDispose]: () => shards.close(),
      }
    },
  }
}

export async function onMariadb(dure: Dure) {
  console.log('Starting MariaDB with two replicas.')
  const servers = await testMariadb({ replicas: 2 })
  const [primary, ...replicas] = servers.urls as [string, ...string[]]
  return {
    servers,
    bare(uri: string) {
      const pool = mysql2.createPool({ uri })
      return { dialect: new MysqlDialect({ pool }), end: () => pool.promise().end() }
    },
    routed() {
      const db = dure.databases({ kind: 'mariadb', primary, replicas })
      return { db, dialect: new MysqlDialect({ pool: db.pool }) }
    },
    replacePrimary: () => servers.promote('2'),
    async sharded(names: readonly string[]): Promise<Shards> {
      for (const name of names) {
        await servers.query('2', `create database ${name} character set utf8mb4`)
        await servers.query('2', `grant all on ${name}.* to app@'127.0.0.1'`)
      }
      // Timestamps sort unambiguously only in a time zone without daylight saving time.
      await servers.query('2', "set global time_zone = '+00:00'")
      const shards = dure.databases({
        kind: 'mariadb',
        shards: addresses(names, servers.urls[1]!),
        pool: { timezone: 'Z' },
      })
      return {
        on: (user) => new MysqlDialect({ pool: shards.on(user).pool }),
        each: (run) => shards.each(({ pool }, name) => run(new MysqlDialect({ pool }), name)),
        search: (text, options) => shards.search((pool) => pool.promise().query(text), options),
        rebalance: (tables, options) => shards.rebalance(tables, options),
        exactly: 'collate utf8mb4_nopad_bin',
        [Symbol.asyncDispose]: () => shards.close(),
      }
    },
  }
}

/** The example stops servers. Without error listeners, a broken connection would end the process. */
function createPool(connectionString: string): pg.Pool {
  const pool = new pg.Pool({ connectionString })
  pool.on('error', console.error)
  // The next query of a checked-out client rejects, so its error is not lost.
  pool.on('connect', (client) => client.on('error', () => {}))
  return pool
}
