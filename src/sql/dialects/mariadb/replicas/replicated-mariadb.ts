// biome-ignore lint/suspicious/noTsIgnore: where the types of mysql2 are there, nothing is wrong
/** @ts-ignore: without the types of mysql2 it is `any`; only users of MariaDB need them */
import type { Pool, PoolOptions } from 'mysql2'
import { checkNames, type Names } from '../../../../foundation/check-names.ts'
import { DureError } from '../../../../foundation/errors.ts'
import { internal } from '../../../../foundation/internal.ts'
import type { DatabaseServer } from '../../../../ports/sql/database-server.ts'
import {
  checkReplicaOptions,
  type DatabaseDependencies,
  limitsFrom,
  type ReplicaOptions,
} from '../../../replicas/replica-options.ts'
import { checkMysqlUrl } from '../check-mysql-url.ts'
import type { Driver } from './driver.ts'
import { dialectOfShard, mariadbDialect } from './mariadb-dialect.ts'
import type { MariadbServers } from './mariadb-servers.ts'
import { mysqlDialect } from './mysql-dialect.ts'
import { openServers, routedPool } from './open-servers.ts'

export interface ReplicatedMariadbOptions extends ReplicaOptions {
  /** Required: without `kind`, `dure.databases` assumes PostgreSQL. */
  readonly kind: 'mariadb' | 'mysql'
  /**
   * The primary's URL, such as `mariadb://user:password@host:3306/database`. After a failover, Dure finds the new
   * primary among all listed servers.
   */
  readonly primary: string
  /** mysql2 pool options other than the address, such as `connectionLimit` or `ssl`. They apply to each server. */
  readonly pool?: PoolOptions
  /** The default export of `mysql2`. Required if mysql2 is bundled with the application. */
  readonly mysql2?: object
}

const CONNECT_MS = 5_000

/**
 * A MariaDB or MySQL database with a primary and read replicas.
 *
 * ```ts
 * const db = dure.databases({ kind: 'mariadb', primary: 'mariadb://app@db1/shop', replicas: ['mariadb://app@db2/shop'] })
 * const kysely = new Kysely<Shop>({ dialect: new MysqlDialect({ pool: db.pool }) })
 * const [rows] = await db.pool.promise().query('select * from orders')
 * ```
 */
export class ReplicatedMariadb implements AsyncDisposable {
  /**
   * A mysql2 pool for all statements. Read-only statements run on a replica that has replayed the session's writes. All
   * other statements, and whole transactions, run on the primary.
   *
   * Guarantee: read-your-writes, as for `ReplicatedDatabase`.
   */
  readonly pool: Pool
  /** A mysql2 pool that uses only the primary. */
  readonly primary: Pool
  /**
   * A mysql2 pool that uses only replicas, for long reads that may be up to `lagMs` stale. A connection stays on one
   * replica until it is released.
   */
  readonly replica: Pool
  readonly #servers: MariadbServers

  constructor(
    options: ReplicatedMariadbOptions,
    {
      sessions,
      loadDriver,
      reporter,
      onOpenTransaction,
      onPinnedRead,
      shard,
    }: DatabaseDependencies & { readonly shard?: string },
  ) {
    checkNames('the options of databases', options, names, { ssl: 'move it into pool' })
    checkReplicaOptions(options, {
      database: options.kind === 'mysql' ? 'MySQL' : 'MariaDB',
      isAddress: (url) => /^(mariadb|mysql):\/\//.test(url) && URL.canParse(url),
      checkUrl: checkMysqlUrl,
      advice: names.primary as string,
      addressOptions: ['uri', 'host', 'socketPath'],
    })
    const { primary, replicas = [], pool = {} } = options
    if (/-SESSION_TRACK/i.test(String(pool.flags))) {
      throw new DureError(
        'invalid',
        'pool.flags turns off SESSION_TRACK, which read-your-writes depends on: remove that flag',
      )
    }
    const driver = (options.mysql2 ?? loadDriver()) as Driver
    const limits = limitsFrom(options, pool.connectTimeout ?? CONNECT_MS)
    sessions.keepFor(limits.lagMs)
    const urls = [primary, ...replicas]
    const dialect = options.kind === 'mysql' ? mysqlDialect() : mariadbDialect
    this.#servers = openServers({
      driver,
      dialect: shard === undefined ? dialect : dialectOfShard(dialect, shard),
      urls,
      settings: pool,
      sessions,
      onStatus: reporter(),
      onOpenTransaction,
      onPinnedRead,
      limits,
    })
    this.pool = routedPool(driver, this.#servers, 'by-statement', pool)
    this.primary = routedPool(driver, this.#servers, 'primary', pool)
    this.replica = routedPool(driver, this.#servers, 'replica', pool)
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
   * @internal Exposes the primary and replicas to `ShardedMariadb`. Typed as `object`, so that Dure's users do not need mysql2's
   * types.
   */
  get [internal](): object {
    return this.#servers
  }
}

const names: Names<ReplicatedMariadbOptions> = {
  kind: true,
  primary: 'give the address of the primary, for example "mariadb://app@127.0.0.1/shop"',
  replicas: true,
  pool: 'object',
  lagMs: 'number',
  waitMs: 'number',
  mysql2: true,
}
