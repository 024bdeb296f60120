// `compare-process.ts PATCH SEED`: applies a mutant to this process, and prints the facts in which it differs from the previous release.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { patchModules } from '../patch-modules.ts'

patchModules(readFileSync(join(import.meta.dirname, process.argv[2]!), 'utf8'))
const { ReleasePair } = await import('../../model/previous-release/compare.ts')
const { intendedChanges } = await import('../../model/previous-release/intended.ts')
const { previousRelease } = await import('../../support/releases/release.ts')

const seed = Number(process.argv[3])
const pair = await ReleasePair.load(`${previousRelease}..today`, intendedChanges)
for (const { fact } of await pair.differences(seed, await pair.scenarioOf(seed))) console.log(fact)
