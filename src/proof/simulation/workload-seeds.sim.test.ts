import { describe, expect, test } from 'vitest'
import { isLong } from '../../../test/support/size.ts'
import { workloads } from '../workloads/catalogue.ts'
import { runWorkloadSeed } from './run-seed.ts'
import { scenarioDefaults } from './scenario-options.ts'
import { testSeeds } from './scenarios/testing/test-seeds.ts'

/** In a run this short, seed 2 has many kinds of fault: a partition, a targeted crash, disk faults and a lost node. */
const seeds = testSeeds(process.env.DURE_SEED, [2])
const options = { ...scenarioDefaults, nodeCount: isLong ? 5 : 3, faultPhaseMs: 8_000 }
/** On the slow network of seed 1, a shorter run of these makes too few calls for a verdict. */
const longer: Readonly<Record<string, { faultPhaseMs: number }>> = { 'own-writes': { faultPhaseMs: 30_000 } }
const cases = workloads.map((workload) => ({ name: workload.name, workload }))

describe.for(cases)('simulated clusters under the workload $name', ({ name, workload }) => {
  test.for(seeds)('keep its guarantees (seed %i)', async (seed) => {
    const report = await runWorkloadSeed(seed, { ...options, ...longer[name], workload: name }, workload)
    expect(report.verdict, report.failure).toBe('valid')
    expect(report.acknowledged).toBeGreaterThan(0)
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
