import { describe, expect, test } from 'vitest'
import { testSeeds } from '../../src/proof/simulation/scenarios/testing/test-seeds.ts'
import { isLong } from '../support/size.ts'
import type { Size } from './limits.ts'
import { runScenario, scenarioNames } from './scenarios.ts'

const seeds = testSeeds(process.env.DURE_SEED, [1])
/** A large run moves eight times as many bytes as a small one, so only the first seeds get one. */
const LARGE_SEEDS = 2

/** Declares a test for each seed of the scenarios whose names match. */
export function sweep(pattern: RegExp): void {
  describe.for(scenarioNames.filter((name) => pattern.test(name)))('%s', (name) => {
    const run = async (seed: number, size: Size): Promise<void> => {
      const { plan, findings } = await runScenario(name, seed, size)
      expect(findings, JSON.stringify(plan)).toEqual([])
    }
    test.for(seeds)('seed %i reports the truth, and catches up cheaply', (seed) => run(seed, 'small'))
    if (isLong)
      test.for(seeds.slice(0, LARGE_SEEDS))('seed %i does so with a large backlog', (seed) =>
        run(seed, 'large'),
      )
  })
}
