import type { Pool, PoolClient } from 'pg'
import { type Done, PooledServer } from '../../../replicas/pooled-server.ts'
import type { Probe } from '../../../replicas/probe.ts'
import type { ServerReport } from '../../../replicas/server-table.ts'
import { REPORT_SQL, readReport } from './probe-queries.ts'

export class PostgresServer extends PooledServer<PoolClient> {
  readonly pool: Pool

  constructor(name: string, pool: Pool, probe: Probe) {
    super(name, probe)
    this.pool = pool
    pool.on('connect', (client) => {
      // One that breaks while nothing runs on it would end the process; the next statement finds out.
      client.on('error', () => undefined)
      // Its answers may be older than those of the server that was there before.
      probe.resetPosition()
    })
  }

  release(client: PoolClient, isToEnd = false): void {
    client.release(isToEnd)
  }

  protected checkOut(done: Done<PoolClient>): void {
    this.pool.connect(done)
  }

  protected async identify(client: PoolClient): Promise<ServerReport> {
    return readReport((await client.query(REPORT_SQL)).rows[0])
  }

  protected end(): Promise<void> {
    return this.pool.end()
  }
}
