import mysql, { type Pool } from 'mysql2'
import pg from 'pg'
import type { Dure } from '../../src/app/dure.ts'
import { internal } from '../../src/foundation/internal.ts'
import { testMariadb } from '../../src/proof/clusters/mariadb/test-mariadb.ts'
import { testPostgres } from '../../src/proof/clusters/postgres/test-postgres.ts'
import type { MariadbServers } from '../../src/sql/dialects/mariadb/replicas/mariadb-servers.ts'
import type { PostgresServers } from '../../src/sql/dialects/postgres/replicas/postgres-servers.ts'
import type { MergeOptions } from '../../src/sql/shards/shard-options.ts'

export const ROWS = 10_000
const SHARDS = ['a', 'b', 'c']
/** Long enough that the replica serves the read even on a busy machine. */
const WAIT_MS = 1_000

/** Sends a statement. Its parameter, if it has one, is written `$1`. */
export type Query = (text: string, values?: number[]) => Promise<unknown>

type Search = (text: string, values: number[] | undefined, options: MergeOptions) => Promise<unknown>

/** A primary with a replica, and three shards that are databases of the primary. Each has a table `line` of about `ROWS` rows. */
export interface SqlPools {
  readonly bare: { readonly primary: Query; readonly replica: Query; readonly shards: readonly Query[] }
  readonly routed: Query
  readonly search: Search
  /** With the option `pipelining` of mysql2. */
  readonly pipelinedSearch?: Search
  /** Dure's counters for the replica. */
  readonly replica: { readonly reads: number; readonly asked: number; readonly waited: number }
}

export type OpenPools = (dure: Dure, cleanup: AsyncDisposableStack) => Promise<SqlPools>

export const postgresPools: OpenPools = async (dure, cleanup) => {
  const [primary, replica] = cleanup.use(await testPostgres({ replicas: 1 })).urls as [string, string]
  const queryOf = (pool: pg.Pool) => (text: string, values?: number[]) => pool.query(text, values)
  const bareOf = (connectionString: string) =>
    queryOf(cleanup.adopt(new pg.Pool({ connectionString }), (pool) => pool.end()))
  const urls = SHARDS.map((name) => [name, primary.replace(/postgres$/, name)] as const)
  const bare = {
    primary: bareOf(primary),
    replica: bareOf(replica),
    shards: urls.map(([, url]) => bareOf(url)),
  }
  for (const name of SHARDS) await bare.primary(`create database ${name}`)
  await fill(bare, (count) => `generate_series(1, ${count}) seq`)
  const db = cleanup.use(dure.databases({ primary, replicas: [replica], waitMs: WAIT_MS }))
  const shards = cleanup.use(dure.databases({ shards: Object.fromEntries(urls) }))
  await shards.rebalance({ line: 'id' })
  for (const query of [bare.primary, ...bare.shards]) await query('vacuum analyze line')
  return {
    bare,
    routed: queryOf(db.pool),
    search: (text, values, options) => shards.search((pool) => pool.query(text, values), options),
    replica: (db[internal] as PostgresServers).all[1]!,
  }
}

export const mariadbPools: OpenPools = async (dure, cleanup) => {
  const servers = cleanup.use(await testMariadb({ replicas: 1 }))
  const [primary, replica] = servers.urls as [string, string]
  const queryOf = (pool: Pool) => {
    const promised = pool.promise()
    return (text: string, values?: number[]) => promised.query(text.replace('$1', '?'), values)
  }
  const bareOf = (url: string) =>
    queryOf(cleanup.adopt(mysql.createPool(url), (pool) => pool.promise().end()))
  const urls = SHARDS.map((name) => [name, primary.replace(/app$/, name)] as const)
  for (const name of SHARDS) {
    await servers.query('1', `create database ${name}`)
    await servers.query('1', `grant all on ${name}.* to app@'127.0.0.1'`)
  }
  const bare = {
    primary: bareOf(primary),
    replica: bareOf(replica),
    shards: urls.map(([, url]) => bareOf(url)),
  }
  await fill(bare, (count) => `seq_1_to_${count}`)
  const kind = 'mariadb'
  await using setup = dure.databases({ kind, shards: Object.fromEntries(urls) })
  await setup.rebalance({ line: 'id' })
  for (const query of [bare.primary, ...bare.shards]) await query('optimize table line')
  const db = cleanup.use(dure.databases({ kind, primary, replicas: [replica], waitMs: WAIT_MS }))
  const searchWith = (pipelining: boolean): Search => {
    const shards = cleanup.use(
      dure.databases({ kind, shards: Object.fromEntries(urls), pool: { pipelining } }),
    )
    return (text, values, options) => shards.search((pool) => queryOf(pool)(text, values), options)
  }
  return {
    bare,
    routed: queryOf(db.pool),
    search: searchWith(false),
    pipelinedSearch: searchWith(true),
    replica: (db[internal] as MariadbServers).all[1]!,
  }
}

/** The first shard gets the rows of all shards, for `rebalance` to spread. `numbers` gives a table with the column `seq`. */
async function fill(
  { primary, shards }: SqlPools['bare'],
  numbers: (count: number) => string,
): Promise<void> {
  for (const query of [primary, ...shards])
    await query('create table line (id int primary key, changes int not null, text varchar(20) not null)')
  await primary(`insert into line select seq, 0, 'x' from ${numbers(ROWS)}`)
  await shards[0]!(`insert into line select seq, 0, 'x' from ${numbers(ROWS * shards.length)}`)
}
