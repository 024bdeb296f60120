/** What every process opens: a logger, and one PostgreSQL pool that drizzle and Dure share. */
import { drizzle } from 'drizzle-orm/node-postgres'
import { open } from 'dure'
import { postgres } from 'dure/engines/postgres'
import pg from 'pg'
import { pino } from 'pino'
import { z } from 'zod'

export const env = z
  .object({
    DATABASE_URL: z.url(),
    PROVIDERS_URL: z.url(),
    ADMIN_PASSWORD: z.string().min(12).optional(),
    PORT: z.coerce.number().default(3000),
    SHUTDOWN_TIMEOUT_MS: z.coerce.number().default(25_000),
  })
  .parse(process.env)

export const logger = pino()

const pool = new pg.Pool({ connectionString: env.DATABASE_URL })
pool.on('error', (err) => logger.warn({ err }, 'an idle database connection failed'))
// Without a listener, a connection that breaks during a transaction would end the process. Its next query rejects instead.
pool.on('connect', (client) => client.on('error', () => {}))

export const db = drizzle(pool)
export const dure = await open({ engine: postgres({ pool }), logger })

/** Shuts down gracefully on SIGTERM or SIGINT, after `stopServing`. A second signal ends the process at once. */
export function onShutdown(stopServing?: () => Promise<void>): void {
  const shutDown = async () => {
    process.off('SIGTERM', shutDown).off('SIGINT', shutDown)
    logger.info('shutting down')
    await stopServing?.()
    // Stops claiming jobs, and waits for the running ones. Those that outlast the timeout are released to other workers.
    await dure.close({ timeoutMs: env.SHUTDOWN_TIMEOUT_MS })
    await pool.end()
  }
  process.on('SIGTERM', shutDown).on('SIGINT', shutDown)
}
