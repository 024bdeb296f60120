import { describe, expect, test } from 'vitest'
import { NodeRandom } from '../../runtime/node/node-random.ts'
import { workloads } from '../workloads/catalogue.ts'
import { runWorkloadSeed } from './run-seed.ts'
import { scenarioDefaults } from './scenario-options.ts'
import { describeSeeds, testSeeds } from './scenarios/testing/test-seeds.ts'

const options = { ...scenarioDefaults, faultPhaseMs: 8_000 }
/** The number of workloads that one test run covers by default. `.ci/run` covers all workloads. */
const EACH_TIME = 7
const first = new NodeRandom().integer(0, workloads.length - 1)
const all = [...workloads.slice(first), ...workloads.slice(0, first)]
const cases = (process.env.DURE_SEED === undefined ? all.slice(0, EACH_TIME) : all).map((workload) => ({
  name: workload.name,
  workload,
}))

describe.for(cases)('simulated clusters under the workload $name', ({ name, workload }) => {
  test('keep what it is about', async () => {
    const seeds = testSeeds(process.env.DURE_SEED, [], 1)
    console.log(`${name}: ${describeSeeds(seeds)}`)
    for (const seed of seeds) {
      const report = await runWorkloadSeed(seed, { ...options, workload: name }, workload)
      // A short run may be inconclusive, but must not be invalid.
      expect(report.verdict, `seed ${seed}: ${report.failure}`).not.toBe('invalid')
      expect(report.acknowledged).toBeGreaterThan(0)
    }
  })
})

test('a seed under a workload is the same each time', async () => {
  const run = () =>
    runWorkloadSeed(
      3,
      { ...options, faultPhaseMs: 5_000, workload: 'bank' },
      workloads.find(({ name }) => name === 'bank')!,
    )
  expect((await run()).traceHash).toBe((await run()).traceHash)
})
