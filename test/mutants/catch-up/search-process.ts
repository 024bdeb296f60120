// Applies one mutant to this process, and prints the first seed with which its scenario detects it.
import { patchModules } from '../patch-modules.ts'
import { readCatchUpMutant } from './catch-up-mutant.ts'

const SEEDS_MAX = 30

const { patch, scenario, violates } = readCatchUpMutant(process.argv[2]!)
patchModules(patch)
const { runScenario } = await import('../../catch-up/scenarios.ts')

for (let seed = 1; seed <= SEEDS_MAX; seed++) {
  const { findings } = await runScenario(scenario, seed, 'small')
  if (!findings.some((finding) => finding.startsWith(violates))) continue
  console.log(seed)
  break
}
