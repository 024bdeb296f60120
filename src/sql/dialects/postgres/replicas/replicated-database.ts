// biome-ignore lint/suspicious/noTsIgnore: where the types of pg are there, nothing is wrong
/** @ts-ignore: without the types of pg it is `any`; only users of databases need them */
import type { Pool, PoolConfig } from 'pg'
import { checkNames, type Names } from '../../../../foundation/check-names.ts'
import { internal } from '../../../../foundation/internal.ts'
import type { DatabaseServer } from '../../../../ports/sql/database-server.ts'
import {
  checkReplicaOptions,
  type DatabaseDependencies,
  limitsFrom,
  type ReplicaOptions,
} from '../../../replicas/replica-options.ts'
import { isWellFormed } from '../connection/postgres-url.ts'
import type { Driver } from '../connection/url-pool.ts'
import { openServers, routedPool } from './open-servers.ts'
import type { PostgresServers } from './postgres-servers.ts'

export interface ReplicatedDatabaseOptions extends ReplicaOptions {
  /** What a pool of pg takes besides the address, such as `max` or `ssl`: for each server. */
  readonly pool?: PoolConfig
  /** What `import pg from 'pg'` gives. Needed in a bundle that holds pg. */
  readonly pg?: object
}

const CONNECT_MS = 5_000

/**
 * A database of yours on a primary and its replicas.
 *
 * ```ts
 * const db = dure.databases({ primary: 'postgres://app@db1/shop', replicas: ['postgres://app@db2/shop'] })
 * const kysely = new Kysely<Shop>({ dialect: new PostgresDialect({ pool: db.pool }) })
 * ```
 */
export class ReplicatedDatabase implements AsyncDisposable {
  /**
   * A pool of pg, for everything. Statements that only read are answered by a replica that has what their session has written; all others, and whole transactions, by the primary.
   *
   * Guarantee: a read sees all writes that its session was told of. A session is what `sessions` of `dure/hono` and its like make of a visitor's requests; outside of one it is this
   * process. What others wrote may be missing for `lagMs`.
   */
  readonly pool: Pool
  /** A pool of pg on the primary alone. */
  readonly primary: Pool
  /** A pool of pg on the replicas alone, for reads that take long and may be up to `lagMs` behind. A client keeps its replica until it is released. */
  readonly replica: Pool
  readonly #servers: PostgresServers

  constructor(options: ReplicatedDatabaseOptions, { sessions, loadDriver, reporter }: DatabaseDependencies) {
    checkNames('the options of databases', options, names)
    checkReplicaOptions(options, {
      database: 'PostgreSQL',
      isAddress: isWellFormed,
      advice: names.primary as string,
      addressOptions: ['connectionString', 'host'],
    })
    const { primary, replicas = [], pool = {} } = options
    const driver = (options.pg ?? loadDriver()) as Driver
    const limits = limitsFrom(options, pool.connectionTimeoutMillis ?? CONNECT_MS)
    sessions.keepFor(limits.lagMs)
    this.#servers = openServers({
      driver,
      urls: [primary, ...replicas],
      settings: pool,
      sessions,
      onStatus: reporter(),
      limits,
    })
    this.pool = routedPool(driver, this.#servers, 'by-statement')
    this.primary = routedPool(driver, this.#servers, 'primary')
    this.replica = routedPool(driver, this.#servers, 'replica')
  }

  /** Asks every server how it is, for a second at most. */
  async status(): Promise<readonly DatabaseServer[]> {
    return this.#servers.status()
  }

  /** Ends all connections. So does `end` of any of its pools. */
  close(): Promise<void> {
    return this.#servers.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** The servers, for the sharded database. Typed as `object`, so that users of Dure do not need the types of pg. */
  get [internal](): object {
    return this.#servers
  }
}

const names: Names<ReplicatedDatabaseOptions> = {
  primary: 'give the address of the primary, for example "postgres://app@127.0.0.1/shop"',
  replicas: true,
  pool: true,
  lagMs: true,
  waitMs: true,
  pg: true,
}
