import { expect, test } from 'vitest'
import { testSeeds } from '../simulation/scenarios/testing/test-seeds.ts'
import { runOperationsSeed } from './run-operations-seed.ts'

// Run seeds only if `DURE_SEED` is set, because test/pages/operations-page.slow.system.test.ts already runs seed 1.
const seeds = process.env.DURE_SEED === undefined ? [] : testSeeds(process.env.DURE_SEED)

test.for(seeds)('seed %i loses no acknowledged write without naming its keyspace', async (seed) => {
  expect((await runOperationsSeed(seed, { nodeCount: 5 })).failure).toBeUndefined()
})

test('a seed decides the whole run', async () => {
  const hash = async () =>
    (await runOperationsSeed(7, { nodeCount: 1, operations: ['backup and restore'] })).traceHash
  expect(await hash()).toBe(await hash())
})
