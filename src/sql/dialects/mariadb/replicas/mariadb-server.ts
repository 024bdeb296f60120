import type { Pool, PoolConnection } from 'mysql2'
import { type Done, PooledServer } from '../../../replicas/pooled-server.ts'
import type { Probe } from '../../../replicas/probe.ts'
import type { ServerReport } from '../../../replicas/server-table.ts'
import type { GtidDialect } from './gtid-dialect.ts'
import { type Rows, rowsOf } from './statement.ts'

/** `read_only` still lets administrators write, and a local write would break replication. */
const READ_ONLY = 'set session transaction read only'

export class MariadbServer extends PooledServer<PoolConnection> {
  readonly pool: Pool
  readonly dialect: GtidDialect

  constructor(name: string, pool: Pool, probe: Probe, dialect: GtidDialect) {
    super(name, probe)
    this.pool = pool
    this.dialect = dialect
    // The server may have restarted at an earlier position.
    pool.on('connection', () => probe.resetPosition())
  }

  release(connection: PoolConnection, isToEnd = false): void {
    if (isToEnd) connection.destroy()
    else connection.release()
  }

  protected checkOut(done: Done<PoolConnection>): void {
    this.pool.getConnection(done)
  }

  protected async identify(connection: PoolConnection): Promise<ServerReport> {
    const report = this.dialect.readReport((await rowsOf(connection, this.dialect.report))[0] as Rows[0])
    await rowsOf(connection, report.isPrimary ? this.dialect.track : READ_ONLY)
    return report
  }

  protected end(): Promise<void> {
    return new Promise((resolve) => this.pool.end(() => resolve()))
  }
}
