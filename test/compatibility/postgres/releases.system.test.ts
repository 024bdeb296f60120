import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { type Dure, open } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { keepOriginSql } from '../../support/releases/old-schemas.ts'
import { unpackDirectory } from '../../support/releases/packed-directory.ts'
import { previousRelease, releasesOnEveryStore } from '../../support/releases/release.ts'
import { migrateSchema } from '../../support/servers/migrate-schema.ts'
import { createDatabase } from '../../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { hasClinic, hasHotel, hasTheatre } from '../data/applications.ts'
import { finishOffers } from '../data/finish-offers.ts'
import { finishTenants, reopenKeptCopy } from '../data/finish-tenants.ts'
import { finishWork } from '../data/finish-work.ts'

/** Expiry follows the server's clock. This moves all stored times, as if the dump had been written five minutes ago. */
const MOVE_TIMES = `
do $$ declare
  written timestamptz := (select max(at) from dure.client);
  shift interval;
begin
  -- Later revisions record the batches of clients in another table.
  if to_regclass('dure.last_batch') is not null then
    written := greatest(written, (select max(at) from dure.last_batch));
    update dure.last_batch set at = at + (now() - interval '5 minutes' - written);
  end if;
  assert written is not null, 'the dump records the time of its last write';
  shift := now() - interval '5 minutes' - written;
  update dure.entry set due = due + shift;
  update dure.lease set due = due + shift;
  update dure.answer set due = due + shift;
  update dure.moment set at = at + shift;
  update dure.client set at = at + shift;
  if to_regclass('dure.offer') is not null then
    update dure.offer set due = due + shift;
    -- An offer that has moved below its watermark would not be found.
    delete from dure.swept;
  end if;
end $$`

/** A store discards its offers when it meets another run of a server. */
const UNDO_RESTART = 'update dure.timeline set started_at = pg_postmaster_start_time()'

describe.runIf(requirePostgres())('earlier releases on PostgreSQL', () => {
  const server = new PostgresServer()
  let directory: string
  beforeAll(() => {
    directory = temporaryDirectory('promises')
    for (const commit of releasesOnEveryStore)
      unpackDirectory(
        readFileSync(join(import.meta.dirname, `../data/testdata/${commit}.br`)),
        join(directory, commit),
      )
    return server.start()
  })
  afterAll(() => server[Symbol.asyncDispose]())

  async function restore(dump: string, ...more: readonly string[]): Promise<Dure> {
    const client = new pg.Client(server.url)
    await client.connect()
    try {
      await client.query('drop schema if exists dure cascade')
      for (const sql of [readFileSync(join(directory, dump), 'utf8'), MOVE_TIMES, ...more])
        await client.query(sql)
    } finally {
      await client.end()
    }
    await migrateSchema(server.url)
    return await open({ engine: postgres({ url: server.url }) })
  }

  test.for(releasesOnEveryStore)('the work in a dump of %s is completed', async (commit) => {
    await using dure = await restore(`${commit}/postgres.sql`)
    await finishWork(commit, dure.store, { isSplit: false })
  })

  test('a backup of the previous release is restored with its format, and migrated like any store', async () => {
    const url = await createDatabase(server.url)
    const backup = join(directory, previousRelease, 'backup')
    const omitted = 'keyspace:dure-blobs-masters,keyspace:viewers,keyspace:visits'
    const { code, stderr } = await runInProcess(['restore', backup, '--into', url, '--omit', omitted])
    expect(code, stderr).toBe(0)
    await using dure = await open({ engine: postgres({ url }) })
    await expect(dure.cursor({ timeoutMs: 30_000 })).rejects.toThrow('has format 8')
    await migrateSchema(url)
    await dure.cursor({ timeoutMs: 30_000 })
  })

  describe.for(releasesOnEveryStore.filter(hasClinic))('the open offers of %s', (commit) => {
    test('are revoked on their own server, and cost no attempt', async () => {
      await using dure = await restore(`${commit}/offers.sql`, keepOriginSql('dure'), UNDO_RESTART)
      await finishOffers(dure, { attempt: 1 })
    })

    test('are discarded by a restore, and their jobs are recovered like those of a crashed worker', async () => {
      await using dure = await restore(`${commit}/offers.sql`)
      await finishOffers(dure, { attempt: 2 })
    })
  })

  test.for(releasesOnEveryStore.filter(hasHotel))(
    'the move and the work in a set of stores of %s are completed',
    (commit) => finishTenants(commit, join(directory, commit, 'stores'), server.url),
  )

  test.for(releasesOnEveryStore.filter(hasTheatre))('a kept copy of %s can be reopened', (commit) =>
    reopenKeptCopy(join(directory, commit, 'stores'), server.url),
  )
})
