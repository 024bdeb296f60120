import { expect, test } from 'vitest'
import { testSeeds } from '../../src/proof/simulation/scenarios/testing/test-seeds.ts'
import { runSeed, withSoloSeeds } from './run-seed.ts'

let hasFailed = false

test.for(withSoloSeeds(testSeeds(process.env.DURE_SEED || '1-20')))(
  'the guarantees hold with seed %i',
  async (seed) => {
    // One fault fails many seeds, and shrinking is slow, so only the first failure is shrunk.
    const failure = await runSeed(seed, hasFailed ? { shrinkRuns: 0 } : {})
    if (failure === undefined) return
    hasFailed = true
    expect.fail(failure.report)
  },
)
