import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { postgres } from '../../../src/entries/postgres.ts'
import { testSeeds } from '../../../src/proof/simulation/scenarios/testing/test-seeds.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'
import { realEnvironment } from '../harness/real-environment.ts'
import { runSeed } from '../run-seed.ts'

const seeds = testSeeds(process.env.DURE_SEED, [2, 5, 8, 9])

describe.runIf(requirePostgres())('the model-based test on PostgreSQL', { timeout: 240_000 }, () => {
  const server = new PostgresServer()
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  test.concurrent.for(seeds)('the guarantees hold with seed %i', async (seed) => {
    const open = async () => ({ store: await postgres({ url: server.url, schema: `seed_${seed}` }).open() })
    const failure = await runSeed(seed, { createEnvironment: () => realEnvironment(open), shrinkRuns: 0 })
    if (failure !== undefined) expect.fail(failure.report)
  })
})
