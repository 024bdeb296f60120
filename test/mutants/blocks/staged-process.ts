// Runs a workload on a copy of the source, against the reference model behind a bad network, until it is convicted: `staged-process.ts JSON`.
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { stagedRun } from '../../../src/proof/workloads/testing/staged-run.ts'
import type { Workload } from '../../../src/proof/workloads/workload.ts'

export interface StagedOrder {
  readonly root: string
  readonly workload: string
  readonly firstSeed?: number
  /** The last seed that is tried. */
  readonly seeds: number
}

/** Of virtual time. A projection waits 5 seconds for each answer that is lost, and shows little before its first version is built. */
const PACES: Readonly<Record<string, { readonly durationMs: number; readonly meanMs?: number }>> = {
  projections: { durationMs: 30_000, meanMs: 20 },
  topics: { durationMs: 5_000, meanMs: 20 },
}
const PACE = { durationMs: 5_000 }

const { root, workload, firstSeed = 1, seeds } = JSON.parse(process.argv[2]!) as StagedOrder
const take = (path: string) => import(pathToFileURL(join(root, 'src/proof/workloads', path)).href)
const { workloads } = (await take('catalogue.ts')) as { readonly workloads: readonly Workload[] }
const testing = (await take('testing/staged-run.ts')) as { readonly stagedRun: typeof stagedRun }
const found = workloads.find(({ name }) => name === workload)!
let verdict = 'unknown'
for (let seed = firstSeed; seed <= seeds && verdict !== 'invalid'; seed++) {
  verdict = (await testing.stagedRun(found, { seed, ...(PACES[workload] ?? PACE) })).result.verdict
}
process.stdout.write(verdict)
