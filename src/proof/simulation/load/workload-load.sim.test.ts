import { expect, test } from 'vitest'
import { ok } from '../../workloads/client.ts'
import { limit, repeat, retried } from '../../workloads/generator/combinators.ts'
import { UnfinishedWork } from '../../workloads/run/backlog.ts'
import type { Workload } from '../../workloads/workload.ts'
import { runWorkloadSeed } from '../run-seed.ts'
import { scenarioDefaults } from '../scenario-options.ts'

/** Runs a seed whose final read waits for `leftAfter(ms)` jobs, where `ms` is the time since its first attempt. */
function drain(leftAfter: (ms: number) => number) {
  let beganMs: number | undefined
  const workload: Workload = {
    name: 'backlog',
    description: 'waits for a backlog',
    plan: () => ({
      load: repeat(() => ({ f: 'add', value: null })),
      finalReads: retried(
        limit(
          1,
          repeat(() => ({ f: 'drain', value: null })),
        ),
      ),
      atLeast: {},
      open: ({ runtime: { clock } }) => ({
        async invoke({ f }) {
          if (f === 'add') return ok(null)
          beganMs ??= clock.monotonicMs()
          const jobs = leftAfter(clock.monotonicMs() - beganMs)
          if (jobs > 0) throw new UnfinishedWork({ jobs })
          return ok(null)
        },
      }),
      check: () => ({ verdict: 'valid', summary: '', anomalies: [], spent: { steps: 0, memoryBytes: 0 } }),
    }),
  }
  const options = { ...scenarioDefaults, nodeCount: 1, faultPhaseMs: 1_000, workload: workload.name }
  return runWorkloadSeed(1, options, workload)
}

test('a seed waits for a shrinking backlog, beyond the time limit of its liveness check', async () => {
  const { verdict, failure, virtualMs } = await drain((ms) => 10 - Math.floor(ms / 50_000))
  expect([verdict, failure]).toEqual(['valid', undefined])
  expect(virtualMs).toBeGreaterThan(500_000)
})

test('a seed whose backlog is livelocked ends as undecided, and names the unfinished work', async () => {
  const { verdict, failure, virtualMs } = await drain((ms) => 3 + (Math.floor(ms / 1_000) % 2))
  expect(verdict).toBe('unknown')
  expect(failure).toMatch(/The last count showed unfinished jobs: [34]\.$/)
  expect(virtualMs).toBeLessThan(100_000)
})
