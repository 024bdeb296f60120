import { expect, test } from 'vitest'
import { open } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'

test.runIf(requirePostgres())(
  'metrics report an outage of PostgreSQL, and its end',
  { timeout: 90_000 },
  async () => {
    await using server = new PostgresServer()
    await server.start()
    await using dure = await open({ engine: postgres({ url: server.url }) })
    await dure.queue('mails').add('welcome')
    const waiting = 'dure_queue_jobs{queue="mails",state="waiting"} 1'
    await expect.poll(() => dure.metrics(), { timeout: 20_000 }).toContain(waiting)
    await server.kill()
    await expect.poll(() => dure.metrics(), { timeout: 20_000 }).toContain('\ndure_store_up 0')
    await server.start()
    await expect.poll(() => dure.metrics(), { timeout: 20_000 }).toContain(waiting)
  },
)
