import { isPostgresUrl } from '../../drivers/postgres/postgres-url.ts'
import { checkPostgresUrl, TLS_ADVICE } from '../../drivers/postgres/url-parameters.ts'
import { checkNames, type Misplaced, type Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/text/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'

/** A `Pool` of pg. Only its shape is declared here, so that Dure's types do not need those of pg. */
export interface ApplicationPool {
  readonly totalCount: number
  readonly idleCount: number
  readonly connect: () => Promise<unknown>
}

interface SchemaOption {
  /** The schema that holds Dure's tables; `dure` by default. The first call creates it. */
  readonly schema?: string
}

export interface PostgresOptions extends SchemaOption {
  /** A URL as `psql` reads it: `postgres://user:password@host:5432/database`. It may list several hosts. */
  readonly url: string
  /**
   * With `url`: the URLs of the standby servers. They are used only to find the new primary after a failover, never for
   * reads.
   */
  readonly replicas?: readonly string[]
  readonly pool?: undefined
}

export interface PostgresPoolOptions extends SchemaOption {
  /**
   * The application's own `pg.Pool`. Dure borrows a client for one statement at a time, and never ends the pool. While
   * the pool is exhausted, Dure opens up to 4 connections with the same settings. Notifications and long range reads
   * always use connections of their own.
   */
  readonly pool: ApplicationPool
  readonly url?: undefined
  readonly replicas?: undefined
}

export type EngineOptions = PostgresOptions | PostgresPoolOptions

const URL_ADVICE = 'pass a URL such as "postgres://app@127.0.0.1/shop", or a pg.Pool as pool'

const names: Names<EngineOptions> = { url: true, pool: true, replicas: true, schema: true }

const misplaced: Misplaced = {
  connectionString: { meant: 'url' },
  ssl: TLS_ADVICE,
  tls: TLS_ADVICE,
  max: 'pass a pg.Pool of that size as pool',
}

export function checkOptions(options: EngineOptions): void {
  checkNames('the options of postgres', options, names, misplaced)
  if (options.pool === undefined) checkUrls(options)
  else checkPool(options)
  if (options.schema !== undefined) checkSchemaName(options.schema)
}

export function checkSchemaName(schema: string): void {
  if (/^[a-z_][a-z0-9_]{0,50}$/.test(schema)) return
  refuseArgument(`schema is ${described(schema)}`, 'use up to 51 of a-z, 0-9 and "_", a letter first')
}

/** Validates the connection URLs. The error messages omit the URLs, because they may contain passwords. */
function checkUrls({ url, replicas = [] }: PostgresOptions): void {
  if (!isPostgresUrl(url)) {
    refuseArgument(`url is ${typeof url === 'string' ? 'not a PostgreSQL URL' : described(url)}`, URL_ADVICE)
  }
  if (!Array.isArray(replicas) || !replicas.every(isPostgresUrl)) {
    refuseArgument('replicas is not an array of PostgreSQL URLs', 'pass one URL for each replica')
  }
  checkPostgresUrl('url', url)
  for (const [i, replica] of replicas.entries()) checkPostgresUrl(`replicas[${i}]`, replica)
}

function checkPool({ pool, url, replicas }: PostgresPoolOptions): void {
  if (url !== undefined || replicas !== undefined) {
    refuseArgument('pool is given together with url or replicas', 'pass either the pool or the URLs')
  }
  if (typeof pool?.connect !== 'function' || typeof pool.idleCount !== 'number' || !('options' in pool)) {
    refuseArgument('pool is not a pg.Pool', 'pass the result of new pg.Pool(…), or pass url instead')
  }
  // Reject a pool from `dure.databases`, which may route reads to replicas. Such a pool has `idleCount` as an own
  // property, while a `pg.Pool` inherits it from its prototype.
  if (Object.hasOwn(pool, 'idleCount')) {
    refuseArgument(
      'pool belongs to dure.databases, and may read from replicas',
      'pass url and replicas instead',
    )
  }
}
