import type { Pool, PoolClient, PoolConfig, QueryConfig, QueryResult } from 'pg'
import { serverNameOf, splitHosts } from '../../../../drivers/postgres/postgres-url.ts'
import { type Driver, urlPool } from '../../../../drivers/postgres/url-pool.ts'
import { routedAddresses } from '../../../../drivers/routed-addresses.ts'
import { forwardEvents } from '../../../replicas/forward-events.ts'
import { poolTransactionError } from '../../../replicas/pool-transaction.ts'
import type { ServersDependencies } from '../../../replicas/servers-dependencies.ts'
import { type OwnershipCheck, readWithOwnershipCheck } from './ownership-check.ts'
import { PostgresServer } from './postgres-server.ts'
import { PostgresServers } from './postgres-servers.ts'
import { type Route, RoutedClient } from './routed-client.ts'
import { promiseOrCallback, readArguments, type Statement } from './statement.ts'
import { leavesTransactionOpen } from './statement-kind.ts'
import { isStream } from './stream.ts'

type CheckOutCallback = (
  error: Error | undefined,
  client?: PoolClient,
  release?: (error?: Error | boolean) => void,
) => void

export interface OpenServers extends ServersDependencies {
  readonly driver: Driver
  readonly urls: readonly string[]
  readonly settings: PoolConfig
}

/** Creates the servers and their pools without connecting. */
export function openServers({ driver, urls, settings, ...dependencies }: OpenServers): PostgresServers {
  // Expand multi-host URLs, and keep one entry for a host that several of them list. It does not matter which URL
  // listed it, because Dure asks each server whether it is the primary.
  const hosts = urls.flatMap((url) => splitHosts(url).map((each) => ({ url: each, isListed: each !== url })))
  const distinct = hosts.filter(
    ({ url, isListed }, i) =>
      !isListed || hosts.findIndex((other) => serverNameOf(other.url) === serverNameOf(url)) === i,
  )
  const servers = distinct.map(({ url }) => {
    const { pool, connect } = urlPool(driver, url, settings, dependencies.limits.connectMs)
    return new PostgresServer(serverNameOf(url), pool, connect)
  })
  const primaryCount = new Set(splitHosts(urls[0]!).map((url) => serverNameOf(url))).size
  return new PostgresServers(servers, { ...dependencies, primaryCount })
}

/**
 * A pg pool that routes statements to several servers. It is a real `Pool` because libraries check for one. Every
 * operation goes through the replaced `connect`, so the pool itself never connects.
 */
export function routedPool(driver: Driver, servers: PostgresServers, route: Route): Pool {
  const checkOut = async (): Promise<RoutedClient> => new RoutedClient(servers, route)
  const pool = delegatingPool(driver, [servers], checkOut)
  routedAddresses.set(pool, servers.address)
  if (route === 'by-statement') pool.query = poolQuery(pool, servers, (statement) => servers.query(statement))
  forwardEvents(
    servers.all.map((server) => server.pool),
    pool,
    ['connect', 'acquire', 'remove'],
  )
  return pool
}

/**
 * The `query` method of the read/write splitting pool. Most statements are standalone reads, which run without creating
 * a client object.
 */
function poolQuery(
  { query }: Pool,
  servers: PostgresServers,
  read: (statement: Statement) => Promise<QueryResult>,
): Pool['query'] {
  return function (this: Pool, config: string | QueryConfig, values?: unknown, callback?: unknown): unknown {
    const text = typeof config === 'string' ? config : config?.text
    if (typeof text !== 'string' || isStream(config) || !servers.classifier.isReadOnly(text)) {
      return Reflect.apply(query, this, [config, values, callback])
    }
    const asked = readArguments(config, values, callback)
    return promiseOrCallback(read(asked.statement), asked.callback)
  } as Pool['query']
}

/**
 * Creates the pool for one cross-shard query on one shard. It inherits from the shard's pool, because constructing a
 * new pool would cost as much as the query.
 */
export function searchPool(pool: Pool, servers: PostgresServers, ownership: OwnershipCheck): Pool {
  const guarded = Object.create(pool) as Pool
  guarded.connect = poolConnect(async () => new RoutedClient(servers, 'by-statement', ownership))
  guarded.query = poolQuery(pool, servers, (statement) =>
    readWithOwnershipCheck(servers, ownership, statement),
  )
  return guarded
}

const poolConnect = (checkOut: () => Promise<RoutedClient>): Pool['connect'] =>
  ((callback?: CheckOutCallback): Promise<PoolClient> | undefined => {
    const checkedOut = checkOut() as Promise<unknown> as Promise<PoolClient>
    if (callback === undefined) return checkedOut
    checkedOut.then((client) => callback(undefined, client, (error) => client.release(error)), callback)
    return undefined
  }) as Pool['connect']

/** pg's `Pool.query`, except that it refuses a query that would leave a transaction open. */
const queryOutsideTransaction = (driver: Driver): Pool['query'] =>
  function (this: Pool, config: string | QueryConfig, values?: unknown, callback?: unknown): unknown {
    const text = typeof config === 'string' ? config : config?.text
    if (typeof text !== 'string' || !leavesTransactionOpen(text))
      return Reflect.apply(driver.Pool.prototype.query, this, [config, values, callback])
    const refusal = poolTransactionError('the query was not run', 'pool.connect()')
    return promiseOrCallback(Promise.reject(refusal), readArguments(config, values, callback).callback)
  } as Pool['query']

/** A pg pool that hands out the clients returned by `checkOut`. */
export function delegatingPool(
  driver: Driver,
  databases: readonly PostgresServers[],
  checkOut: () => Promise<RoutedClient>,
): Pool {
  const end = (callback?: () => void): Promise<void> | undefined => {
    const closed = Promise.all(databases.map((servers) => servers.close())).then(() => undefined)
    if (callback === undefined) return closed
    closed.then(callback, callback)
    return undefined
  }
  const sum = (count: (pool: Pool) => number): PropertyDescriptor => ({
    get: () => databases.flatMap(({ all }) => all).reduce((total, { pool }) => total + count(pool), 0),
  })
  return Object.defineProperties(new driver.Pool(), {
    connect: { value: poolConnect(checkOut), writable: true },
    query: { value: queryOutsideTransaction(driver), writable: true },
    end: { value: end },
    totalCount: sum(({ totalCount }) => totalCount),
    idleCount: sum(({ idleCount }) => idleCount),
    waitingCount: sum(({ waitingCount }) => waitingCount),
  })
}
