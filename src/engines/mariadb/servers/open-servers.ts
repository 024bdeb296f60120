import type { ConnectionOptions, Pool, PoolOptions } from 'mysql2'
import { forwardEvents } from '../../outside/servers/forward-events.ts'
import type { Limits, Told } from '../../outside/servers/replicated-servers.ts'
import type { SqlSessions } from '../../outside/servers/sql-sessions.ts'
import type { Dialect } from './dialect.ts'
import type { Driver } from './driver.ts'
import type { LentConnection } from './lent-connection.ts'
import { MariadbServer } from './mariadb-server.ts'
import { MariadbServers } from './mariadb-servers.ts'
import { probeOf } from './questions.ts'
import { type Route, RoutedConnection } from './routed-connection.ts'

export interface OpenServers {
  readonly driver: Driver
  readonly dialect: Dialect
  readonly urls: readonly string[]
  readonly settings: PoolOptions
  readonly sessions: SqlSessions
  readonly limits: Limits
  readonly told: Told
}

/** Nothing is connected yet. */
export function openServers({
  driver,
  dialect,
  urls,
  settings,
  sessions,
  limits,
  told,
}: OpenServers): MariadbServers {
  const servers = urls.map((uri) => {
    const pool = driver.createPool({ ...settings, uri, connectTimeout: limits.connectMs })
    const {
      connectionLimit,
      maxIdle,
      idleTimeout,
      queueLimit,
      waitForConnections,
      resetOnRelease,
      ...common
    } = settings
    const connect = (own: ConnectionOptions) => driver.createConnection({ ...common, uri, ...own })
    const { host, pathname } = new URL(uri)
    return new MariadbServer(host + pathname, pool, probeOf(dialect, connect), dialect)
  })
  return new MariadbServers(servers, { sessions, limits, told })
}

/** A pool of mysql2 whose connections are those of several servers. All that it does goes through what is replaced here, so it never connects itself. */
export function routedPool(
  driver: Driver,
  servers: MariadbServers,
  route: Route,
  settings: PoolOptions,
): Pool {
  const pool = idlePool(driver, [servers], settings)
  return lending(pool, (config) => new RoutedConnection(servers, route, driver, config))
}

/** A pool that tells the events of these databases and ends them. It is for `lending`. */
export function idlePool(driver: Driver, databases: readonly MariadbServers[], settings: PoolOptions): Pool {
  const pool = driver.createPool({ ...settings })
  forwardEvents(
    databases.flatMap(({ all }) => all).map((server) => server.pool),
    pool,
    ['connection', 'acquire', 'release', 'enqueue'],
  )
  const close = () => Promise.all(databases.map((servers) => servers.close()))
  return Object.defineProperty(pool, 'end', {
    value: (callback?: (error: null) => void) => void close().then(() => callback?.(null)),
  })
}

/** Makes a pool lend these connections in place of its own. */
export function lending(pool: Pool, connect: (config: unknown) => LentConnection): Pool {
  const { connectionConfig } = pool.config as unknown as { readonly connectionConfig: unknown }
  const lend = () => connect(connectionConfig)
  const once =
    (method: 'query' | 'execute') =>
    (options: string | { readonly sql: string }, values?: unknown, callback?: unknown) => {
      const connection = lend()
      const command = connection[method](options, values, callback)
      return command.once('end', () => connection.release())
    }
  return Object.defineProperties(pool, {
    getConnection: {
      value: (callback: (error: null, connection: LentConnection) => void) => callback(null, lend()),
    },
    query: { value: once('query') },
    execute: { value: once('execute') },
  })
}
