import { isPostgresUrl } from '../../drivers/postgres/postgres-url.ts'
import { checkPostgresUrl, TLS_ADVICE } from '../../drivers/postgres/url-parameters.ts'
import { checkNames, type Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/text/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import type { Dure } from '../dure.ts'
import type { OpenTracing, OpenWorkers } from '../open.ts'
import type { Store } from './store.ts'

export interface StoresOptions<Blocks> extends OpenWorkers, OpenTracing {
  /**
   * The URL of each server, by name. A name never changes, but its URL may. A URL can list the server's standbys as
   * further hosts, for a failover.
   */
  readonly servers: Readonly<Record<string, string>>
  /**
   * The number of stores, from 1 to 256. It can never change, and limits the number of servers. A process with another
   * count is refused.
   */
  readonly count: number
  /**
   * `setup(dure, store)` opens the blocks of one store, and returns them. It is called once for each store, and should
   * not wait for that store's server, which may be down.
   */
  readonly setup: (dure: Dure, store: Store) => Blocks | Promise<Blocks>
  /** What the names of all schemas start with; `dure` by default. Store 3 then has `dure_3` and `dure_3_app`. */
  readonly schema?: string | undefined
  /**
   * Schemas in which your SQL also finds unqualified names, such as `['public']` for extensions. None by default. Keep
   * your tables out of them: they do not move, and a query would use one of them if the store lacked a table of that
   * name.
   */
  readonly searchPath?: readonly string[] | undefined
  /** The maximum number of concurrent transactions of this process on each server; 10 by default. */
  readonly poolSize?: number | undefined
}

/** A quarter of the slots of SQL sharding, so that each store has at least four. */
const COUNT_MAX = 256

const names: Names<StoresOptions<unknown>> = {
  servers: 'object',
  count: 'number',
  setup: 'function',
  schema: 'string',
  searchPath: 'object',
  poolSize: 'number',
  logger: 'object',
  livenessTimeoutMs: 'number',
  around: 'function',
  tracing: 'boolean',
}

export function checkStoresOptions<Blocks>(options: StoresOptions<Blocks>): void {
  checkNames('the options of openStores', options, names, {
    events: 'each store keeps its own topics, so omit it',
    ssl: TLS_ADVICE,
    engine: 'name the databases in servers',
  })
  const { servers, count, setup, schema, searchPath = [], poolSize = 1 } = options
  checkServers(servers, schema)
  if (!Number.isInteger(count) || count < 1 || count > COUNT_MAX)
    refuseArgument(`count is ${described(count)}`, `use a whole number from 1 to ${COUNT_MAX}, such as 16`)
  if (typeof setup !== 'function')
    refuseArgument(
      `setup is ${described(setup)}`,
      "pass a function such as (dure) => ({ mails: dure.queue('mails') })",
    )
  if (!Array.isArray(searchPath) || !searchPath.every((name) => /^[\w-]+$/.test(name)))
    refuseArgument(`searchPath is ${described(searchPath)}`, "pass a list of schemas, such as ['public']")
  if (!Number.isInteger(poolSize) || poolSize < 1)
    refuseArgument(`poolSize is ${described(poolSize)}`, 'use a whole number of at least 1')
}

/** The messages omit the URLs, which may contain passwords. */
export function checkServers(servers: Readonly<Record<string, string>>, schema: string | undefined): void {
  const isRecord = typeof servers === 'object' && servers !== null && !Array.isArray(servers)
  if (!isRecord || Object.keys(servers).length === 0)
    refuseArgument(
      'servers names no server',
      "pass an object such as { a: 'postgres://app@one/shop', b: 'postgres://app@two/shop' }",
    )
  for (const [name, url] of Object.entries(servers)) {
    if (!/^[a-z0-9][\w.-]{0,62}$/i.test(name))
      refuseArgument('a server has an invalid name', 'use up to 63 letters, digits, "_", "." and "-"')
    if (!isPostgresUrl(url)) {
      const found = typeof url === 'string' ? 'not a PostgreSQL URL' : described(url)
      refuseArgument(`servers.${name} is ${found}`, 'pass a URL such as "postgres://app@127.0.0.1/shop"')
    }
    checkPostgresUrl(`servers.${name}`, url)
  }
  if (schema !== undefined && !/^[a-z_][a-z0-9_]{0,39}$/.test(schema))
    refuseArgument(`schema is ${described(schema)}`, 'use up to 40 of a-z, 0-9 and "_", a letter first')
}
