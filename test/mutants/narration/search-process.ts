// Applies one mutant to this process, and prints the first finding of the random runs that breaks the given rule.
import { readFileSync } from 'node:fs'
import { patchModules } from '../patch-modules.ts'

const SEEDS_MAX = 20

const [path, rule] = process.argv.slice(2) as [string, string]
patchModules(readFileSync(path, 'utf8'))
const { protocolNames } = await import('../../../src/protocols/story/protocol-names.ts')
const { checkNarration } = await import('../../site/playground-oracle.ts')
const { randomScenarios } = await import('../../site/playground-runs.ts')

function search(): string {
  for (let seed = 1; seed <= SEEDS_MAX; seed++) {
    for (const protocol of protocolNames) {
      for (const { scenario } of randomScenarios(protocol, seed)) {
        const finding = checkNarration(scenario).find((each) => each.startsWith(rule))
        if (finding !== undefined) return `${finding} (${protocol}, seed ${seed})`
      }
    }
  }
  return 'not detected'
}

console.log(search())
