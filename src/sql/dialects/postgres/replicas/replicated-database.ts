// biome-ignore lint/suspicious/noTsIgnore: where the types of pg are there, nothing is wrong
/** @ts-ignore: without the types of pg it is `any`; only users of databases need them */
import type { Pool, PoolConfig } from 'pg'
import { isWellFormed } from '../../../../drivers/postgres/postgres-url.ts'
import { checkPostgresUrl } from '../../../../drivers/postgres/url-parameters.ts'
import type { Driver } from '../../../../drivers/postgres/url-pool.ts'
import { checkNames, type Names } from '../../../../foundation/check-names.ts'
import { internal } from '../../../../foundation/internal.ts'
import type { DatabaseServer } from '../../../../ports/sql/database-server.ts'
import {
  checkReplicaOptions,
  type DatabaseDependencies,
  limitsFrom,
  type ReplicaOptions,
} from '../../../replicas/replica-options.ts'
import { openServers, routedPool } from './open-servers.ts'
import type { PostgresServers } from './postgres-servers.ts'

export interface ReplicatedDatabaseOptions extends ReplicaOptions {
  /** pg pool options other than the address, such as `max` or `ssl`. They apply to each server. */
  readonly pool?: PoolConfig
  /** The default export of `pg`. Required if pg is bundled with the application. */
  readonly pg?: object
}

const CONNECT_MS = 5_000

/**
 * A PostgreSQL database with a primary and read replicas.
 *
 * ```ts
 * const db = dure.databases({ primary: 'postgres://app@db1/shop', replicas: ['postgres://app@db2/shop'] })
 * const kysely = new Kysely<Shop>({ dialect: new PostgresDialect({ pool: db.pool }) })
 * ```
 */
export class ReplicatedDatabase implements AsyncDisposable {
  /**
   * A pg pool for all statements. Read-only statements run on a replica that has replayed the session's writes. All
   * other statements, and whole transactions, run on the primary.
   *
   * Guarantee (read-your-writes): a read sees every write that was acknowledged to its session. The `sessions`
   * middleware of `dure/hono` and the other integrations gives each visitor a session; outside a request, the session
   * is this process. Writes of other sessions may be invisible for up to `lagMs`.
   */
  readonly pool: Pool
  /** A pg pool that uses only the primary. */
  readonly primary: Pool
  /**
   * A pg pool that uses only replicas, for long reads that may be up to `lagMs` stale. A client stays on one replica
   * until it is released.
   */
  readonly replica: Pool
  readonly #servers: PostgresServers

  constructor(
    options: ReplicatedDatabaseOptions,
    { sessions, loadDriver, reporter, onOpenTransaction, onPinnedRead }: DatabaseDependencies,
  ) {
    checkNames('the options of databases', options, names, { ssl: 'move it into pool' })
    checkReplicaOptions(options, {
      database: 'PostgreSQL',
      isAddress: isWellFormed,
      checkUrl: checkPostgresUrl,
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
      onOpenTransaction,
      onPinnedRead,
      limits,
    })
    this.pool = routedPool(driver, this.#servers, 'by-statement')
    this.primary = routedPool(driver, this.#servers, 'primary')
    this.replica = routedPool(driver, this.#servers, 'replica')
  }

  /** Probes every server and returns its status. Waits at most one second. */
  async status(): Promise<readonly DatabaseServer[]> {
    return this.#servers.status()
  }

  /** Closes all connections. Calling `end` on any of the pools does the same. */
  close(): Promise<void> {
    return this.#servers.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /**
   * @internal Exposes the primary and replicas to `ShardedDatabase`. Typed as `object`, so that Dure's users do not need pg's
   * types.
   */
  get [internal](): object {
    return this.#servers
  }
}

const names: Names<ReplicatedDatabaseOptions> = {
  primary: 'give the address of the primary, for example "postgres://app@127.0.0.1/shop"',
  replicas: true,
  pool: 'object',
  lagMs: 'number',
  waitMs: 'number',
  pg: 'object',
}
