import { readFileSync } from 'node:fs'
import pg from 'pg'
import { type TestPostgres, testPostgres } from '../../../src/proof/clusters/postgres/test-postgres.ts'
import { execute } from './execute.ts'

/** A test server with PostgreSQL's default buffer size, in which a backlog fits. */
export async function startPostgres(): Promise<TestPostgres> {
  await using cleanup = new AsyncDisposableStack()
  const server = cleanup.use(await testPostgres())
  await execute(server.urls[0]!, "alter system set shared_buffers = '128MB'")
  await server.stop('1')
  await server.start('1')
  cleanup.move()
  return server
}

/** The process id of a server on this machine: the parent of the process that serves a connection. Needs `/proc`. */
export async function postmasterPid(url: string): Promise<number> {
  const client = new pg.Client(url)
  await client.connect()
  try {
    const { rows } = await client.query<{ pid: number }>('select pg_backend_pid() as pid')
    return Number(/^PPid:\s*(\d+)$/m.exec(readFileSync(`/proc/${rows[0]!.pid}/status`, 'latin1'))![1])
  } finally {
    await client.end()
  }
}
