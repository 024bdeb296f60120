import type { Pool, PoolConnection } from 'mysql2'
import { type Done, PooledServer } from '../../../replicas/pooled-server.ts'
import type { Probe } from '../../../replicas/probe.ts'
import type { ServerReport } from '../../../replicas/server-report.ts'
import { explainReportError } from './explain-report-error.ts'
import type { GtidDialect } from './gtid-dialect.ts'
import { rowsOf } from './statement.ts'

/**
 * Makes a replica connection read-only. The server's `read_only` setting is not enough: it still lets administrators
 * write, and a local write would break replication.
 */
const READ_ONLY = 'set session transaction read only'
/** The connection methods that discard session settings. A pool with `resetOnRelease` calls `reset`. */
const RESETS = ['reset', 'changeUser'] as const

export class MariadbServer extends PooledServer<PoolConnection> {
  readonly pool: Pool
  readonly dialect: GtidDialect
  /** For connections that have been reset, the statement that restores Dure's session settings. */
  readonly #pendingSetup = new WeakMap<PoolConnection, string>()

  constructor(name: string, pool: Pool, probe: Probe, dialect: GtidDialect) {
    super(name, probe)
    this.pool = pool
    this.dialect = dialect
    // Forget the cached replay position: a new connection may mean that the replica restarted at an earlier position.
    pool.on('connection', () => probe.resetPosition())
  }

  release(connection: PoolConnection, isToEnd = false): void {
    if (isToEnd) connection.destroy()
    else connection.release()
  }

  protected checkOut(done: Done<PoolConnection>): void {
    this.pool.getConnection((error, connection) => {
      const setup = error ? undefined : this.#pendingSetup.get(connection)
      if (setup === undefined) return done(error, connection)
      this.#pendingSetup.delete(connection)
      connection.query(setup, (failure) => {
        if (!failure) return done(undefined, connection)
        connection.destroy()
        done(failure)
      })
    })
  }

  protected async identify(connection: PoolConnection): Promise<ServerReport> {
    const [row] = await rowsOf(connection, this.dialect.report).catch((error: unknown) => {
      throw explainReportError(this.dialect, error)
    })
    const report = this.dialect.readReport(row!)
    const setup = report.isPrimary ? this.dialect.track : READ_ONLY
    await rowsOf(connection, setup)
    onReset(connection, () => this.#pendingSetup.set(connection, setup))
    return report
  }

  protected end(): Promise<void> {
    return new Promise((resolve) => this.pool.end(() => resolve()))
  }
}

/**
 * Calls `listener` whenever the connection's session is reset, by the pool or directly by the application. mysql2 has
 * no event for this, so the connection's reset methods are wrapped.
 */
function onReset(connection: PoolConnection, listener: () => void): void {
  const methods = connection as unknown as Record<string, ((...given: unknown[]) => unknown) | undefined>
  for (const name of RESETS) {
    const original = methods[name]
    // Older releases of mysql2 have no `reset`.
    if (original === undefined) continue
    methods[name] = (...given) => {
      listener()
      return original.apply(connection, given)
    }
  }
}
