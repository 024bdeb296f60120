// `staged-process.ts JSON`: runs a workload against the reference model behind a faulty network, until a seed detects the bug.
import { patchModules } from '../patch-modules.ts'

export interface StagedOrder {
  /** Undefined runs the source as it is. */
  readonly patch?: string
  readonly workload: string
  readonly firstSeed?: number
  /** The last seed that is tried. */
  readonly seeds: number
}

/**
 * In virtual time. A projection waits 5 seconds for each lost response, and reveals little until its first version is
 * built.
 */
const PACES: Readonly<Record<string, { readonly durationMs: number; readonly meanMs?: number }>> = {
  projections: { durationMs: 30_000, meanMs: 20 },
  topics: { durationMs: 5_000, meanMs: 20 },
}
const PACE = { durationMs: 5_000 }

const { patch, workload, firstSeed = 1, seeds } = JSON.parse(process.argv[2]!) as StagedOrder
if (patch !== undefined) patchModules(patch)
const { workloadNamed } = await import('../../../src/proof/workloads/catalogue.ts')
const { stagedRun } = await import('../../../src/proof/workloads/testing/staged-run.ts')
const found = workloadNamed(workload)
let verdict = 'unknown'
for (let seed = firstSeed; seed <= seeds && verdict !== 'invalid'; seed++) {
  verdict = (await stagedRun(found, { seed, ...(PACES[workload] ?? PACE) })).result.verdict
}
process.stdout.write(verdict)
