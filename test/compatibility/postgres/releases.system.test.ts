import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import pg from 'pg'
import { afterAll, beforeAll, describe, test } from 'vitest'
import { open } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { unpackDirectory } from '../../support/releases/packed-directory.ts'
import { pairedReleases } from '../../support/releases/pairs.ts'
import { openRelease, releasesWithBlocks } from '../../support/releases/release.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { hasHotel, hasTheatre } from '../data/applications.ts'
import { finishTenants, reopenKeptCopy } from '../data/finish-tenants.ts'
import { finishWork } from '../data/finish-work.ts'
import { mixedWorkers } from '../mixed-workers.ts'
import { rollingDeploy } from '../rolling-deploy.ts'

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
end $$`

describe.runIf(requirePostgres())('earlier releases on PostgreSQL', () => {
  const server = new PostgresServer()
  let directory: string
  beforeAll(() => {
    directory = temporaryDirectory('promises')
    for (const commit of releasesWithBlocks)
      unpackDirectory(
        readFileSync(join(import.meta.dirname, `../data/testdata/${commit}.br`)),
        join(directory, commit),
      )
    return server.start()
  })
  afterAll(() => server[Symbol.asyncDispose]())

  test.for(releasesWithBlocks)('the work in a dump of %s is completed', async (commit) => {
    const client = new pg.Client(server.url)
    await client.connect()
    try {
      await client.query('drop schema if exists dure cascade')
      await client.query(readFileSync(join(directory, commit, 'postgres.sql'), 'utf8'))
      await client.query(MOVE_TIMES)
    } finally {
      await client.end()
    }
    await using dure = await open({ engine: postgres({ url: server.url }) })
    await finishWork(commit, dure.store, { isSplit: false })
  })

  test.for(releasesWithBlocks.filter(hasHotel))(
    'the move and the work in a set of stores of %s are completed',
    (commit) => finishTenants(commit, join(directory, commit, 'stores'), server.url),
  )

  test.for(releasesWithBlocks.filter(hasTheatre))('a kept copy of %s can be reopened', (commit) =>
    reopenKeptCopy(join(directory, commit, 'stores'), server.url),
  )

  test.for(pairedReleases(releasesWithBlocks))(
    'clients of %s and of today share a queue, a consumer group and a saga',
    async (commit) => {
      const release = openRelease(commit)
      const options = { url: server.url, schema: `rolling_${commit}` }
      const engine = (await release.loadPostgres()).postgres(options)
      await using released = await (await release.load()).open({ engine })
      // The release creates the schema.
      await released.cursor()
      await using today = await open({ engine: postgres(options) })
      await mixedWorkers(commit, released, today)
      await rollingDeploy(released, today)
    },
  )
})
