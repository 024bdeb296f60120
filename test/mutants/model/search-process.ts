// Applies one mutant to this process, and prints the first seed with which the model-based test detects it.
import { patchModules } from '../patch-modules.ts'
import { readModelMutant } from './model-mutant.ts'

const SEEDS_MAX = 600

const { patch, violates, seed: known } = readModelMutant(process.argv[2]!)
patchModules(patch)
const { runSeed, seedsLike } = await import('../../model/run-seed.ts')

// A change of the generator changes every scenario, so the known seed may no longer detect the bug.
for (const seed of [known, ...seedsLike(known, SEEDS_MAX)]) {
  const failure = await runSeed(seed, { shrinkRuns: 0 })
  if (!failure?.guarantee.startsWith(violates)) continue
  console.log(seed)
  break
}
