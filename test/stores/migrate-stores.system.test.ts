import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { runInProcess } from '../../src/cli/testing/run-in-process.ts'
import { migrationSql } from '../../src/engines/postgres/migrate.ts'
import type { Dure } from '../../src/entries/index.ts'
import { openStores } from '../../src/entries/postgres.ts'
import { openRelease, previousRelease } from '../support/releases/release.ts'
import { ask } from '../support/servers/ask.ts'
import { createDatabase } from '../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres } from '../support/servers/postgres-server.ts'

const PATIENT = { timeoutMs: 30_000 }

describe.runIf(requirePostgres())('dure migrate for a set of stores', { timeout: 180_000 }, () => {
  const server = new PostgresServer('fsync = off\n')
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  test('it changes no store unless all can be migrated, and continues after an interruption', async () => {
    const servers = { a: await createDatabase(server.url), b: await createDatabase(server.url) }
    const env = { DURE_POSTGRES_SERVERS: `a=${servers.a} b=${servers.b}` }
    const run = (...args: readonly string[]) => runInProcess([...args, '--timeout-ms', '30000'], { env })
    const formats = () =>
      Promise.all(
        [servers.a, servers.b, servers.a].map(
          async (url, store) => (await ask(url, `select format from dure_${store}.state`))[0]!.format,
        ),
      )
    const options = { servers, count: 3, setup: (dure: Dure) => dure.queue<number>('jobs') }
    await using old = await (await openRelease(previousRelease).loadPostgres()).openStores(options)
    await old.each((jobs) => jobs.add(1, PATIENT))

    await old.all[2]!.dure.lock('held', async () => {
      expect((await run('migrate')).stderr).toMatch(
        /no store was migrated:\s+a process is still working on store 2/,
      )
    })
    await old.close()
    expect(await formats()).toEqual([1, 1, 1])

    await using stores = await openStores(options)
    const count = (store: number) => stores.all[store]!.dure.queue('jobs').count(PATIENT)
    expect(await run('migrate', '--store', '0')).toMatchObject({ code: 0 })
    expect(await count(0)).toMatchObject({ waiting: 1 })
    await expect(count(1)).rejects.toMatchObject({ code: 'data-directory' })
    const status = await run('stores', 'status')
    expect(status).toMatchObject({ code: 1, stderr: expect.stringMatching(/store 1 has format 8.*store 2/s) })

    // The script leaves a store as an interrupted migration does.
    await ask(servers.b, migrationSql({ schema: 'dure_1', role: undefined }))
    expect(await formats()).toEqual([9, -9, 1])
    expect(JSON.parse((await run('migrate', '--json')).stdout).stores).toEqual([
      { store: 0, before: 9, format: 9 },
      { store: 1, before: 9, format: 9 },
      { store: 2, before: 8, format: 9 },
    ])
    for (const store of [1, 2]) expect(await count(store)).toMatchObject({ waiting: 1 })
    expect(await run('stores', 'status')).toMatchObject({ code: 0 })
  })
})
