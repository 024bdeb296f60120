import { expect, test } from 'vitest'
import { testSeeds } from '../simulation/scenarios/testing/test-seeds.ts'
import { runHealingSeed } from './run-healing-seed.ts'

const seeds = testSeeds(process.env.DURE_SEED, [1])

test.for(seeds)('seed %i keeps every write, and restores its replicas after each failure', async (seed) => {
  const { failure, faults, acknowledged } = await runHealingSeed(seed, { nodeCount: 5 })
  expect(failure).toBeUndefined()
  expect(faults.lostNodes).toBe(2)
  expect(acknowledged).toBeGreaterThan(300)
})
