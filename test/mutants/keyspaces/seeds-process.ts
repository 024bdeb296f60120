// Runs simulated clusters under a workload on a copy of the source, until one is convicted: `seeds-process.ts JSON`.
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { runOperationsSeed } from '../../../src/proof/operations/run-operations-seed.ts'
import type { runWorkloadSeed } from '../../../src/proof/simulation/run-seed.ts'
import { OPERATIONS_WORKLOAD, type scenarioDefaults } from '../../../src/proof/simulation/scenario-options.ts'
import type { Workload } from '../../../src/proof/workloads/workload.ts'

export interface SeedsOrder {
  readonly root: string
  readonly workload: string
  /** How many seeds are tried. */
  readonly seeds: number
}

const FAULT_PHASE_MS = 20_000

const { root, workload: name, seeds } = JSON.parse(process.argv[2]!) as SeedsOrder
const take = (path: string) => import(pathToFileURL(join(root, 'src/proof', path)).href)
const { workloadNamed } = (await take('workloads/catalogue.ts')) as { workloadNamed(name: string): Workload }
const run = (await take('simulation/run-seed.ts')) as { readonly runWorkloadSeed: typeof runWorkloadSeed }
const defaults = (await take('simulation/scenario-options.ts')) as {
  readonly scenarioDefaults: typeof scenarioDefaults
}
const operations = (await take('operations/run-operations-seed.ts')) as {
  readonly runOperationsSeed: typeof runOperationsSeed
}
const options = { ...defaults.scenarioDefaults, faultPhaseMs: FAULT_PHASE_MS, workload: name }
let verdict = 'unknown'
let seed = 0
while (seed < seeds && verdict !== 'invalid') {
  seed++
  const report =
    name === OPERATIONS_WORKLOAD
      ? operations.runOperationsSeed(seed, { nodeCount: 3 })
      : run.runWorkloadSeed(seed, options, workloadNamed(name))
  verdict = (await report).verdict
}
process.stdout.write(`${verdict} ${seed}`)
