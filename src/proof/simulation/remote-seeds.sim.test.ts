import { expect, test } from 'vitest'
import { workloadNamed } from '../workloads/catalogue.ts'
import { runWorkloadSeed } from './run-seed.ts'
import { scenarioDefaults } from './scenario-options.ts'

test.for(['remote-locks', 'remote-topics'])('the workload %s is valid under faults', async (workload) => {
  const options = { ...scenarioDefaults, faultPhaseMs: 4_000, workload }
  const report = await runWorkloadSeed(1, options, workloadNamed(workload))
  expect(report.verdict, report.failure).toBe('valid')
  expect(report.acknowledged).toBeGreaterThan(0)
})
