import { expect, test } from 'vitest'
import { testSeeds } from '../../../src/proof/simulation/scenarios/testing/test-seeds.ts'
import { previousRelease } from '../../support/releases/release.ts'
import { ReleasePair } from './compare.ts'
import { intendedChanges } from './intended.ts'

const range = process.env.DURE_RELEASES || `${previousRelease}..today`
const pair = await ReleasePair.load(range, intendedChanges)
const seeds = testSeeds(process.env.DURE_SEED || '1-10').filter((seed) => pair.canRun(seed))
let hasFailed = false

test.for(seeds)(
  `an application sees no difference in ${range} with seed %i`,
  { timeout: 1_800_000 },
  async (seed) => {
    const scenario = await pair.scenarioOf(seed)
    if ((await pair.differences(seed, scenario)).length === 0) return
    // One change shows in many seeds, and shrinking is slow, so only the first failure is shrunk.
    const shown = hasFailed ? scenario : await pair.shrink(seed, scenario)
    hasFailed = true
    expect.fail(await pair.report(seed, shown))
  },
)
