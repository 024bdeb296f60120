import { execFile } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { describe, expect, test } from 'vitest'
import { runScenario, scenarioNames } from '../../catch-up/scenarios.ts'
import { applyPatch } from '../apply-patch.ts'
import { readSource } from '../mutated-copy.ts'
import { readCatchUpMutant } from './catch-up-mutant.ts'

const mutants = readdirSync(import.meta.dirname)
  .filter((file) => file.endsWith('.patch'))
  .map(readCatchUpMutant)

describe('known bugs of replicas, links and consumer groups that are behind', () => {
  test.for(mutants)('$file applies', ({ patch, scenario }) => {
    expect(scenarioNames).toContain(scenario)
    for (const [path, text] of applyPatch(patch, readSource)) expect(text).not.toBe(readSource(path))
  })

  // `npm run test:long` sets DURE_MUTANTS=1.
  test.runIf(process.env.DURE_MUTANTS !== undefined).for(mutants)(
    'an oracle detects $file',
    { timeout: 600_000 },
    async ({ file, scenario, violates }) => {
      const search = fileURLToPath(new URL('./search-process.ts', import.meta.url))
      const { stdout } = await promisify(execFile)(process.execPath, [search, file])
      expect(stdout, 'the seed that detects it').toMatch(/^\d+\n$/)
      console.log(`${file}: seed ${Number(stdout)} violates "${violates}"`)
      const { findings } = await runScenario(scenario, Number(stdout), 'small')
      expect(findings, 'that seed without the bug').toEqual([])
    },
  )
})
