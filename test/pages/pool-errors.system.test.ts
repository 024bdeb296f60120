import { globSync } from 'node:fs'
import { join } from 'node:path'
import pg from 'pg'
import { describe, expect, test } from 'vitest'
import { listPages, readPage } from '../support/pages/page.ts'
import { PostgresServer, requirePostgres } from '../support/servers/postgres-server.ts'

/** The statement that gives each client of a pool an error listener, which it keeps while it is checked out. */
const LISTENER = "pool.on('connect', (client) => client.on('error', () => {}))"

test('each pg pool of the pages and examples listens for the errors of idle and checked-out clients', async () => {
  const cwd = join(import.meta.dirname, '../..')
  const examples = globSync('examples/**/*.{ts,js,mjs,md}', { cwd, exclude: ['**/node_modules'] })
  const unguarded: string[] = []
  for (const path of ['README.md', ...listPages('docs'), ...examples]) {
    const text = await readPage(path)
    const isGuarded = text.includes("pool.on('error'") && text.includes(LISTENER)
    if (text.includes('pool = new pg.Pool(') && !isGuarded) unguarded.push(path)
  }
  expect(unguarded).toEqual([])
})

describe.runIf(requirePostgres())('with that listener', () => {
  test('a connection that breaks in a transaction fails its next query, and not the process', async () => {
    await using server = new PostgresServer()
    await server.start()
    const pool = new pg.Pool({ connectionString: server.url })
    pool.on('connect', (client) => client.on('error', () => {}))
    const client = await pool.connect()
    const ended = new Promise((resolve) => client.once('end', resolve))
    const { rows } = await client.query('select pg_backend_pid() as pid')
    await client.query('begin')
    await pool.query('select pg_terminate_backend($1)', [rows[0].pid])
    await ended
    await expect(client.query('commit')).rejects.toThrow('not queryable')
    client.release()
    await pool.query('select 1')
    await pool.end()
  })
})
