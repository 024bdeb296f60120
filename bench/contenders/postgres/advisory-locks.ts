import pg from 'pg'
import type { Coordinator } from '../coordinator.ts'

/** The size of Dure's pool, so that both have the same concurrency. */
const CONNECTIONS = 10

/** PostgreSQL's session-level advisory locks, which are kept in memory and released when the connection ends. */
export async function connectAdvisoryLocks(url: string): Promise<Coordinator> {
  const pool = new pg.Pool({ connectionString: url, max: CONNECTIONS })
  return {
    calls: {
      async lock(name) {
        const client = await pool.connect()
        try {
          await client.query('select pg_advisory_lock(hashtextextended($1, 0))', [name])
          await client.query('select pg_advisory_unlock(hashtextextended($1, 0))', [name])
        } finally {
          client.release()
        }
      },
    },
    close: () => pool.end(),
  }
}
