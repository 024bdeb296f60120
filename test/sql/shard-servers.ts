import mysql2 from 'mysql2/promise'
import pg from 'pg'
import { Dure } from '../../src/app/dure.ts'
import { ReferenceModel } from '../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../src/ports/key-value/reference/reference-store.ts'
import { testPostgres } from '../../src/proof/clusters/postgres/test-postgres.ts'
import { nodeTime } from '../../src/runtime/node/node-time.ts'
import { checkedSlotOf, firstMap } from '../../src/sql/shards/shard-map.ts'
import type { MergeOptions, ShardRebalanceOptions, ShardTables } from '../../src/sql/shards/shard-options.ts'
import { ask } from '../support/servers/ask.ts'
import { requirePostgres } from '../support/servers/postgres-server.ts'
import { type TestedServer, tested } from '../support/servers/tested-server.ts'

export type Rows = readonly Record<string, unknown>[]

/** A database with a plain connection. */
export interface Database {
  readonly url: string
  query(text: string): Promise<Rows>
}

export interface Shop extends AsyncDisposable {
  on(id: number | string, text: string): Promise<Rows>
  each(text: string): Promise<void>
  search(text: string, options?: MergeOptions): Promise<Rows>
  rebalance(tables: ShardTables, options?: ShardRebalanceOptions): Promise<void>
}

/** One server, with the same interface for both dialects. */
export interface ShardServer {
  create(): Promise<Database>
  /** Runs a statement as the administrator. */
  administer(text: string): Promise<unknown>
  open(dure: Dure, shards: Record<string, string>): Shop
}

async function startPostgres(cleanup: AsyncDisposableStack): Promise<ShardServer> {
  return postgresAt(cleanup.use(await testPostgres({ replicas: 0 })).urls[0]!, cleanup)
}

export function postgresAt(admin: string, cleanup: AsyncDisposableStack): ShardServer {
  let count = 0
  return {
    administer: (text) => ask(admin, text),
    async create() {
      const name = `shard${++count}`
      await ask(admin, `create database ${name}`)
      const url = admin.replace(/postgres$/, name)
      const pool = new pg.Pool({ connectionString: url, max: 1, idleTimeoutMillis: 0 })
      // The server may stop before an ended connection has closed.
      cleanup.adopt(pool, () => pool.on('error', () => {}).end())
      return { url, query: async (text) => (await pool.query(text)).rows }
    },
    open(dure, shards) {
      const shop = dure.databases({ shards })
      return {
        on: async (id, text) => (await shop.on(id).pool.query(text)).rows,
        each: (text) => shop.each(({ pool }) => pool.query(text)),
        search: (text, options) => shop.search((pool) => pool.query(text), options),
        rebalance: (tables, options) => shop.rebalance(tables, options),
        [Symbol.asyncDispose]: () => shop.close(),
      }
    },
  }
}

export async function startMariadb(
  cleanup: AsyncDisposableStack,
  { kind, start }: TestedServer = tested,
): Promise<ShardServer> {
  const server = cleanup.use(await start({ replicas: 0 }))
  await server.query('1', "grant all on `shard%`.* to app@'127.0.0.1'")
  let count = 0
  return {
    administer: (text) => server.query('1', text),
    async create() {
      const name = `shard${++count}`
      await server.query('1', `create database ${name} character set utf8mb4`)
      const url = server.urls[0]!.replace(/app$/, name)
      const client = await mysql2.createConnection({ uri: url, multipleStatements: true, dateStrings: true })
      cleanup.defer(() => client.end())
      return { url, query: async (text) => (await client.query(text))[0] as Rows }
    },
    open(dure, shards) {
      const shop = dure.databases({ kind, shards, pool: { dateStrings: true } })
      return {
        on: async (id, text) => (await shop.on(id).pool.promise().query(text))[0] as Rows,
        each: (text) => shop.each(({ pool }) => pool.promise().query(text)),
        search: (text, options) => shop.search((pool) => pool.promise().query(text), options),
        rebalance: (tables, options) => shop.rebalance(tables, options),
        [Symbol.asyncDispose]: () => shop.close(),
      }
    },
  }
}

export const dialects = [
  { name: 'PostgreSQL', isPostgres: true, isInstalled: requirePostgres, start: startPostgres },
  { name: tested.name, isPostgres: false, isInstalled: () => tested.isInstalled(), start: startMariadb },
].filter(({ isPostgres }) => !(isPostgres && tested.isMysql))

/** For each of these new shards, the lowest ids that it owns. */
export function idsByShard(names: string): Readonly<Record<string, readonly number[]>> {
  const { slots } = firstMap([...names])
  const ids = Array.from({ length: 500 }, (_, id) => id)
  return Object.groupBy(ids, (id) => slots[checkedSlotOf(id)]!) as Record<string, number[]>
}

export function newDure(options?: ConstructorParameters<typeof Dure>[2]): Dure {
  const { clock, timer } = nodeTime
  return new Dure(
    new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })),
    nodeTime,
    options,
  )
}
