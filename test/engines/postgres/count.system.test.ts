import pg from 'pg'
import { expect, test, vi } from 'vitest'
import { open } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'

test.runIf(requirePostgres())(
  'PostgreSQL counts a backlog without sending it, and includes jobs of committed transactions',
  { timeout: 90_000 },
  async () => {
    await using server = new PostgresServer()
    await server.start()
    await using dure = await open({ engine: postgres({ url: server.url }) })
    const queue = dure.queue('photos')
    const photos = Array.from({ length: 500 }, (_, id) => ({ id }))
    for (const key of [undefined, 'acme'])
      for (const options of [{}, { delayMs: 3_600_000 }, { expiresInMs: 3_600_000 }, { expiresInMs: 1 }])
        await queue.addMany(photos, { ...options, key, timeoutMs: 60_000 })
    const client = new pg.Client(server.url)
    await client.connect()
    await using _ending = { [Symbol.asyncDispose]: () => client.end() }
    await client.query(`select dure.add_job('photos', '{}')`)

    using query = vi.spyOn(pg.Client.prototype, 'query')
    expect(await queue.count({ timeoutMs: 60_000 })).toMatchObject({ waiting: 2_001, delayed: 1_000 })
    expect(await dure.metrics({ timeoutMs: 60_000 })).toContain(
      'dure_queue_jobs{queue="photos",state="waiting"} 2001',
    )
    expect(query).toHaveBeenCalled()
    const sockets = new Set(
      query.mock.contexts.map((each) => (each as unknown as Connected).connection.stream),
    )
    const received = (): number => [...sockets].reduce((sum, { bytesRead }) => sum + bytesRead, 0)
    const before = received()
    await queue.count()
    expect(received() - before).toBeGreaterThan(0)
    expect(received() - before).toBeLessThan(10_000)
  },
)

interface Connected {
  readonly connection: { readonly stream: { readonly bytesRead: number } }
}
