// `run.ts PATTERN SEEDS [large]`: runs the scenarios whose names match, and prints every broken rule.
import { testSeeds } from '../../src/proof/simulation/scenarios/testing/test-seeds.ts'
import { runScenario, scenarioNames } from './scenarios.ts'

const [pattern = '', seeds, size] = process.argv.slice(2)

for (const name of scenarioNames.filter((each) => new RegExp(pattern).test(each))) {
  for (const seed of testSeeds(seeds, [1])) {
    const { plan, findings } = await runScenario(name, seed, size === 'large' ? 'large' : 'small')
    console.log(`${name}, seed ${seed}: ${findings.length === 0 ? 'passed' : JSON.stringify(plan)}`)
    for (const finding of findings) console.log(`  ${finding}`)
    if (findings.length > 0) process.exitCode = 1
  }
}
