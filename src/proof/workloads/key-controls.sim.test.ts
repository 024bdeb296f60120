import { expect, test } from 'vitest'
import { runWorkloadSeed } from '../simulation/run-seed.ts'
import { scenarioDefaults } from '../simulation/scenario-options.ts'
import { testSeeds } from '../simulation/scenarios/testing/test-seeds.ts'
import { keyControls } from './testing/key-controls-workload.ts'

test.for(testSeeds(process.env.DURE_SEED, [1, 2]))(
  'the limits and pauses of keys hold under the faults of a cluster (seed %i)',
  async (seed) => {
    const options = { ...scenarioDefaults, faultPhaseMs: 8_000, workload: keyControls.name }
    const report = await runWorkloadSeed(seed, options, keyControls)
    expect(report.verdict, report.failure).toBe('valid')
  },
)
