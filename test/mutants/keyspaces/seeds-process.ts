// Runs simulated clusters under a workload on a copy of the source, until one is convicted: `seeds-process.ts JSON`.
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { runWorkloadSeed } from '../../../src/proof/simulation/run-seed.ts'
import type { scenarioDefaults } from '../../../src/proof/simulation/scenario-options.ts'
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
const workload = workloadNamed(name)
const options = { ...defaults.scenarioDefaults, faultPhaseMs: FAULT_PHASE_MS, workload: name }
let verdict = 'unknown'
let seed = 0
while (seed < seeds && verdict !== 'invalid') {
  seed++
  verdict = (await run.runWorkloadSeed(seed, options, workload)).verdict
}
process.stdout.write(`${verdict} ${seed}`)
