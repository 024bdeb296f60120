import { inspect } from 'node:util'
import { SeededRandom } from '../../../src/runtime/seeded-random.ts'
import { type Failure, Violation } from '../../support/guarantee.ts'
import { virtualEnvironment } from '../../support/virtual-environment.ts'
import { cart } from './cart/application.ts'
import { Deployment } from './deployment.ts'
import { meter } from './meter.ts'
import { subscription } from './subscription.ts'
import { transfers } from './transfers.ts'
import type { Scenario, Workload } from './workload.ts'

/** By the last digit of the seed. */
const WORKLOADS: readonly Workload[] = [
  transfers,
  cart,
  cart,
  cart,
  cart,
  cart,
  cart,
  cart,
  meter,
  subscription,
]
const ITERATIONS_MAX = 100_000

/** Runs the scenario of a seed. If it fails, removes each operation without which it violates the same guarantee. */
export async function runScenario(seed: number, shrinkRuns: number): Promise<Failure | undefined> {
  const workload = WORKLOADS[seed % WORKLOADS.length]!
  let scenario = workload.generate(new SeededRandom(seed))
  let failure = await find(seed, workload, scenario)
  if (failure === undefined) return undefined
  for (const at of [...scenario.operations.keys()].reverse().slice(0, shrinkRuns)) {
    const smaller = { ...scenario, operations: scenario.operations.toSpliced(at, 1) }
    const found = await find(seed, workload, smaller)
    if (found === undefined || found.guarantee !== failure.guarantee) continue
    scenario = smaller
    failure = found
  }
  return failure
}

async function find(seed: number, workload: Workload, scenario: Scenario): Promise<Failure | undefined> {
  await using environment = virtualEnvironment({ iterationsMax: ITERATIONS_MAX })
  const deployment = new Deployment(environment)
  try {
    return void (await workload.run(deployment, scenario))
  } catch (error) {
    const [guarantee, found] =
      error instanceof Violation ? [error.guarantee, error.message] : ['valid calls succeed', inspect(error)]
    const lines = [found, `DURE_SEED=${seed}, ${JSON.stringify(scenario.program)}`, ...deployment.trace]
    return { guarantee, report: lines.join('\n') }
  }
}
