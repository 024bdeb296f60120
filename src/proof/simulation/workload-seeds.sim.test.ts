import { describe, expect, test } from 'vitest'
import { workloads } from '../workloads/catalogue.ts'
import { runWorkloadSeed } from './run-seed.ts'
import { scenarioDefaults } from './scenario-options.ts'
import { describeSeeds, testSeeds } from './scenarios/testing/test-seeds.ts'

const options = { ...scenarioDefaults, faultPhaseMs: 8_000 }
const cases = workloads.map((workload) => ({ name: workload.name, workload }))

describe.for(cases)('simulated clusters under the workload $name', ({ name, workload }) => {
  test('do not violate its guarantees', async () => {
    const seeds = testSeeds(process.env.DURE_SEED, [1])
    console.log(`${name}: ${describeSeeds(seeds)}`)
    for (const seed of seeds) {
      const report = await runWorkloadSeed(seed, { ...options, workload: name }, workload)
      // A short run may be inconclusive, but must not be invalid.
      expect(report.verdict, `seed ${seed}: ${report.failure}`).not.toBe('invalid')
      expect(report.acknowledged).toBeGreaterThan(0)
    }
  })
})

test('a workload gives the same run for the same seed', async () => {
  const run = () =>
    runWorkloadSeed(
      3,
      { ...options, faultPhaseMs: 5_000, workload: 'bank' },
      workloads.find(({ name }) => name === 'bank')!,
    )
  expect((await run()).traceHash).toBe((await run()).traceHash)
})
