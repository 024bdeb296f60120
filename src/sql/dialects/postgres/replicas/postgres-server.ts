import type { Pool, PoolClient } from 'pg'
import type { UrlPool } from '../../../../drivers/postgres/url-pool.ts'
import { type Done, PooledServer } from '../../../replicas/pooled-server.ts'
import type { ServerReport } from '../../../replicas/server-report.ts'
import { probeOf, ReportQuery, readReport } from './probe-queries.ts'

export class PostgresServer extends PooledServer<PoolClient> {
  readonly pool: Pool
  readonly #report: ReportQuery

  constructor(name: string, pool: Pool, connect: UrlPool['connect']) {
    const report = new ReportQuery()
    super(name, probeOf(connect, report))
    this.#report = report
    this.pool = pool
    pool.on('connect', () => {
      // Forget the cached replay position: a new connection may mean that the replica restarted at an earlier position.
      this.probe.resetPosition()
    })
  }

  /** The methods of pg's client that need no connection. */
  get driverClient(): Pick<PoolClient, 'escapeIdentifier' | 'escapeLiteral'> {
    return this.pool.options.Client!.prototype
  }

  release(client: PoolClient, isToEnd = false): void {
    client.release(isToEnd)
  }

  protected checkOut(done: Done<PoolClient>): void {
    this.pool.connect(done)
  }

  protected async identify(client: PoolClient): Promise<ServerReport> {
    return readReport((await this.#report.rows(client))[0]!)
  }

  protected end(): Promise<void> {
    return this.pool.end()
  }
}
