import { execFile } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { describe, expect, test } from 'vitest'
import { applyPatch } from '../apply-patch.ts'
import { makeCopy, readSource } from '../mutated-copy.ts'
import { failedTests } from './failed-tests.ts'
import type { SeedsOrder } from './seeds-process.ts'

const folder = import.meta.dirname
/** Most bugs are detected by the first few seeds. The search stops at the first seed that detects the bug. */
const SEEDS = 100

async function verdictOf(order: SeedsOrder): Promise<string> {
  const script = join(folder, 'seeds-process.ts')
  const words = ['--no-warnings', script, JSON.stringify(order)]
  return (await promisify(execFile)(process.execPath, words)).stdout
}

/** A patch begins with its title and either the workload that detects it, or the file and name of a test that does. */
const mutants = readdirSync(folder)
  .filter((file) => file.endsWith('.patch'))
  .map((file) => {
    const text = readFileSync(join(folder, file), 'utf8')
    const [, title = '', workload, tests = '', name = ''] =
      /^title: (.+)\n(?:workload: (.+)|test: (\S+) (.+))\n\n/.exec(text) ?? []
    return { title, workload, tests, name, patch: text.slice(text.indexOf('\n\n') + 2) }
  })

describe('known bugs of keyspaces with other kinds of replication, kept as patches', () => {
  test.for(mutants.map(({ title, patch }) => [title, patch] as const))('%s applies', ([, patch]) => {
    for (const [path, text] of applyPatch(patch, readSource)) expect(text).not.toBe(readSource(path))
  })

  // `npm run test:long` sets DURE_MUTANTS=1.
  test
    .runIf(process.env.DURE_MUTANTS !== undefined)
    .for(mutants.map((mutant) => [mutant.title, mutant] as const))(
    'the tests detect: %s',
    async ([, { workload, tests, name, patch }]) => {
      if (workload !== undefined) {
        expect(await verdictOf({ patch, workload, seeds: SEEDS })).toMatch(/^invalid/)
        return
      }
      const copy = makeCopy(patch)
      try {
        expect(failedTests(copy.root, tests, name)).toBeGreaterThan(0)
      } finally {
        copy.remove()
      }
    },
  )
})
