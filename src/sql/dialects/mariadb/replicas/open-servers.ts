import type { ConnectionOptions, Pool, PoolOptions } from 'mysql2'
import { routedAddresses } from '../../../../drivers/routed-addresses.ts'
import { forwardEvents } from '../../../replicas/forward-events.ts'
import type { ServersDependencies } from '../../../replicas/servers-dependencies.ts'
import { preferTls } from '../prefer-tls.ts'
import { type CheckedOutConnection, commandOf } from './checked-out-connection.ts'
import type { Driver } from './driver.ts'
import type { GtidDialect } from './gtid-dialect.ts'
import { probeOf } from './mariadb-dialect.ts'
import { MariadbServer } from './mariadb-server.ts'
import { isReadOnly, MariadbServers } from './mariadb-servers.ts'
import { type Route, RoutedConnection } from './routed-connection.ts'
import { readArguments, type Statement, type StatementResult } from './statement.ts'

export interface OpenServers extends ServersDependencies {
  readonly driver: Driver
  readonly dialect: GtidDialect
  readonly urls: readonly string[]
  readonly settings: PoolOptions
}

/** Creates the servers and their pools without connecting. */
export function openServers({
  driver,
  dialect,
  urls,
  settings,
  ...dependencies
}: OpenServers): MariadbServers {
  const servers = urls.map((uri) => {
    const server = { uri, ...preferTls(uri, settings) }
    const pool = driver.createPool({ ...settings, ...server, connectTimeout: dependencies.limits.connectMs })
    const {
      connectionLimit,
      maxIdle,
      idleTimeout,
      queueLimit,
      waitForConnections,
      resetOnRelease,
      ...common
    } = settings
    const connect = (own: ConnectionOptions) => driver.createConnection({ ...common, ...server, ...own })
    const { host, pathname } = new URL(uri)
    return new MariadbServer(host + pathname, pool, probeOf(dialect, connect, urls.length > 1), dialect)
  })
  return new MariadbServers(servers, dependencies)
}

/**
 * A mysql2 pool that routes statements to several servers. Every operation goes through the methods replaced here, so
 * the pool itself never connects.
 */
export function routedPool(
  driver: Driver,
  servers: MariadbServers,
  route: Route,
  settings: PoolOptions,
): Pool {
  const pool = idlePool(driver, [servers], settings)
  routedAddresses.set(pool, servers.address)
  const connect = (config: unknown) => new RoutedConnection(servers, route, driver, config)
  if (route !== 'by-statement') return delegateConnections(pool, connect)
  const write = (statement: Statement): Promise<StatementResult> => {
    const connection = new RoutedConnection(servers, 'primary', driver, undefined)
    return connection.run(statement).finally(() => connection.release())
  }
  return delegateConnections(pool, connect, (statement) => {
    if (!servers.onlyReads(statement.text)) return undefined
    // A statement that looks read-only may turn out to write. The replica refuses it, and it is sent to the primary.
    return servers
      .query(statement)
      .catch((error) => (isReadOnly(error) ? write(statement) : Promise.reject(error)))
  })
}

/**
 * Creates a mysql2 pool that opens no connections itself, but forwards the events of these databases' pools and closes
 * them on `end`. Pass it to `delegateConnections`.
 */
export function idlePool(driver: Driver, databases: readonly MariadbServers[], settings: PoolOptions): Pool {
  const pool = driver.createPool({ ...settings })
  forwardEvents(
    databases.flatMap(({ all }) => all).map((server) => server.pool),
    pool,
    ['connection', 'acquire', 'release', 'enqueue'],
  )
  const close = () => Promise.all(databases.map((servers) => servers.close()))
  // Cache the promise pool class: mysql2's own `promise()` resolves its module on every call, and a cross-shard query
  // calls it once per shard.
  const PromisePool = pool.promise().constructor as new (...given: unknown[]) => ReturnType<Pool['promise']>
  pool.promise = function (promiseOf) {
    return new PromisePool(this, promiseOf)
  }
  return Object.defineProperty(pool, 'end', {
    value: (callback?: (error: null) => void) => void close().then(() => callback?.(null)),
  })
}

/**
 * Makes a pool hand out connections from `connect` instead of its own. `read` runs the statements that need no
 * dedicated connection.
 */
export function delegateConnections(
  pool: Pool,
  connect: (config: unknown) => CheckedOutConnection,
  read?: (statement: Statement) => Promise<StatementResult> | undefined,
): Pool {
  const { connectionConfig } = pool.config as unknown as { readonly connectionConfig: unknown }
  const once =
    (method: 'query' | 'execute') =>
    (options: string | { readonly sql: string }, values?: unknown, callback?: unknown) => {
      const asked = readArguments(method, options, values, callback)
      const result = asked.callback && read?.(asked.statement)
      if (result !== undefined) return commandOf(result, asked.callback!)
      return connect(connectionConfig).runAndRelease(asked)
    }
  const delegate = pool as unknown as Record<
    'getConnection' | 'releaseConnection' | 'query' | 'execute',
    unknown
  >
  delegate.getConnection = (callback: (error: null, connection: CheckedOutConnection) => void) =>
    callback(null, connect(connectionConfig))
  delegate.releaseConnection = (connection: CheckedOutConnection) => connection.release()
  delegate.query = once('query')
  delegate.execute = once('execute')
  return pool
}
