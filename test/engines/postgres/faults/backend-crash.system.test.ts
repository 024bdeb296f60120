import { expect, test } from 'vitest'
import { ask } from '../../../support/servers/ask.ts'
import { connect, openOn } from '../../../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres } from '../../../support/servers/postgres-server.ts'

/** The commits after a checkpoint stay in memory, so a crash loses them. */
const LOSSY = 'synchronous_commit = off\nwal_writer_delay = 10s\nautovacuum = off\nbgwriter_lru_maxpages = 0'

test.runIf(requirePostgres() && process.platform !== 'win32')(
  'after the crash of one backend, no version is issued a second time',
  { timeout: 60_000 },
  async () => {
    await using server = new PostgresServer(LOSSY)
    await server.start()
    await using before = await openOn(server.url)
    const accounts = before.keyspace<number>('accounts')
    await accounts.put('a', 100)
    await ask(server.url, 'checkpoint')
    await accounts.put('a', 90)
    const { version } = await accounts.get('a')

    const [victim, witness] = [await connect(server.url), await connect(server.url)]
    for (const client of [victim, witness]) client.on('error', () => {})
    const ended = new Promise((resolve) => witness.once('end', resolve))
    process.kill((await victim.query('select pg_backend_pid() as pid')).rows[0].pid, 'SIGKILL')
    await ended
    await expect.poll(() => ask(server.url, 'select'), { timeout: 30_000 }).toHaveLength(1)

    await using after = await openOn(server.url)
    await after.keyspace('accounts').put('a', 500)
    const written = await after.keyspace('accounts').get('a')
    expect(written.version).toBeGreaterThan(version + 1_000)
    await expect(accounts.put('a', 80, { ifVersion: version })).rejects.toMatchObject({
      code: 'comparison-failed',
    })
  },
)
