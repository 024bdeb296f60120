/** Everything that differs between PostgreSQL, MariaDB and MySQL. */

import type {
  Dure,
  MergeOptions,
  ReplicatedDatabase,
  ReplicatedMariadb,
  ShardedMariadb,
  ShardTables,
} from 'dure'
import { testMariadb, testPostgres } from 'dure/testing'
import { type Dialect, MysqlDialect, PostgresDialect } from 'kysely'
import mysql2 from 'mysql2'
import pg from 'pg'
import { waitUntil } from './wait-until.ts'

/** The part of the shard API that the example uses, with a kysely dialect in place of each pool. */
export interface Shards extends AsyncDisposable {
  readonly on: (shardKey: string) => Dialect
  readonly each: (run: (dialect: Dialect, name: string) => Promise<unknown>) => Promise<void>
  readonly search: <Row extends object>(text: string, options: MergeOptions) => Promise<Row[]>
  /** Like `search`, for a query that kysely builds. */
  readonly scatter: <Row extends object>(
    run: (dialect: Dialect) => Promise<Row[]>,
    options?: MergeOptions,
  ) => Promise<Row[]>
  readonly status: ShardedMariadb['status']
  readonly rebalance: (tables: ShardTables, options?: { without: string[] }) => Promise<void>
  /** Compares strings byte by byte, so that groups from different shards can be merged. */
  readonly exactly: string
  /** The time of an order, in a form that sorts correctly in every time zone. */
  readonly createdAt: string
}

/** The faults that leave the shop with only stale replicas. */
export interface Partition {
  readonly cutOffReplicas: () => Promise<void>
  readonly reconnectReplicas: () => Promise<void>
  /** The shop cannot distinguish a stopped primary from one on the other side of a network partition. */
  readonly stopPrimary: () => Promise<void>
  readonly heal: () => Promise<void>
}

export interface Setup {
  readonly servers: AsyncDisposable & { readonly urls: readonly string[] }
  readonly bare: (url: string) => { readonly dialect: Dialect; readonly end: () => Promise<void> }
  readonly routed: () => { readonly db: ReplicatedDatabase | ReplicatedMariadb; readonly dialect: Dialect }
  /** Missing if the example did not start the servers. */
  readonly replacePrimary?: () => Promise<void>
  /** Missing if the example did not start the servers. */
  readonly partition?: Partition
  /** Creates a database for each name. Each set of shards needs its own `mapName`. */
  readonly sharded: (names: readonly string[], mapName?: string) => Promise<Shards>
}

const addresses = (names: readonly string[], url: string) =>
  Object.fromEntries(names.map((name) => [name, new URL(`/${name}`, url).href]))

export async function onPostgres(dure: Dure): Promise<Setup> {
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
    partition: {
      async cutOffReplicas() {
        await servers.cutOff(['2', '3'])
        // A replica disconnects only when it has reloaded its settings.
        const admin = createPool(primary)
        await waitUntil(
          'the replicas disconnect',
          async () => (await admin.query('select from pg_stat_replication')).rowCount === 0,
        )
        await admin.end()
      },
      reconnectReplicas: () => servers.cutOff([]),
      stopPrimary: () => servers.stop('1'),
      heal: () => servers.start('1').then(() => servers.cutOff([])),
    },
    async replacePrimary() {
      await servers.stop('1')
      await servers.promote('2')
      await servers.start('1')
    },
    async sharded(names: readonly string[], mapName = 'default'): Promise<Shards> {
      const admin = createPool(servers.urls[1]!)
      for (const name of names) await admin.query(`create database ${name}`)
      await admin.end()
      const shards = dure.databases({ name: mapName, shards: addresses(names, servers.urls[1]!) })
      return {
        on: (shardKey) => new PostgresDialect({ pool: shards.on(shardKey).pool }),
        each: (run) => shards.each(({ pool }, name) => run(new PostgresDialect({ pool }), name)),
        search: (text, options) => shards.search((pool) => pool.query(text), options),
        scatter: (run, options) => shards.search((pool) => run(new PostgresDialect({ pool })), options),
        status: () => shards.status(),
        rebalance: (tables, options) => shards.rebalance(tables, options),
        exactly: '',
        createdAt: 'created_at',
        [Symbol.asyncDispose]: () => shards.close(),
      }
    },
  }
}

export async function onMariadb(dure: Dure): Promise<Setup> {
  const servers = await testMariadb({ replicas: 2 })
  return {
    servers,
    ...mysqlPools(dure, 'mariadb', servers.urls),
    partition: {
      cutOffReplicas: () => servers.cutOff(['2', '3']),
      reconnectReplicas: () => servers.cutOff([]),
      stopPrimary: () => servers.stop('1'),
      heal: () => servers.start('1').then(() => servers.cutOff([])),
    },
    replacePrimary: () => servers.promote('2'),
    async sharded(names: readonly string[], mapName = 'default'): Promise<Shards> {
      for (const name of names) {
        await servers.query('2', `create database ${name} character set utf8mb4`)
        await servers.query('2', `grant all on ${name}.* to app@'127.0.0.1'`)
      }
      const shards = dure.databases({
        kind: 'mariadb',
        name: mapName,
        shards: addresses(names, servers.urls[1]!),
      })
      return mysqlShards(shards, 'utf8mb4_nopad_bin')
    },
  }
}

export function mysqlPools(
  dure: Dure,
  kind: 'mariadb' | 'mysql',
  urls: readonly string[],
): Pick<Setup, 'bare' | 'routed'> {
  const [primary, ...replicas] = urls as [string, ...string[]]
  return {
    bare(uri: string) {
      const pool = mysql2.createPool({ uri })
      return { dialect: new MysqlDialect({ pool }), end: () => pool.promise().end() }
    },
    routed() {
      const db = dure.databases({ kind, primary, replicas })
      return { db, dialect: new MysqlDialect({ pool: db.pool }) }
    },
  }
}

export function mysqlShards(shards: ShardedMariadb, collation: string): Shards {
  return {
    on: (shardKey) => new MysqlDialect({ pool: shards.on(shardKey).pool }),
    each: (run) => shards.each(({ pool }, name) => run(new MysqlDialect({ pool }), name)),
    search: (text, options) => shards.search((pool) => pool.promise().query(text), options),
    scatter: (run, options) => shards.search((pool) => run(new MysqlDialect({ pool })), options),
    status: () => shards.status(),
    rebalance: (tables, options) => shards.rebalance(tables, options),
    exactly: `collate ${collation}`,
    createdAt: 'unix_timestamp(created_at)',
    [Symbol.asyncDispose]: () => shards.close(),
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
