import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { applyPatch } from '../apply-patch.ts'
import { readSource } from '../mutated-copy.ts'

const MUTANT = 'crashed-last-attempt-runs-again.patch'
/** In this seed, `intended.ts` excuses a difference in the calls of job 27. */
const SEED = '121'

test(`${MUTANT} applies`, () => {
  const patch = readFileSync(join(import.meta.dirname, MUTANT), 'utf8')
  for (const [path, text] of applyPatch(patch, readSource)) expect(text).not.toBe(readSource(path))
})

// `npm run test:long` sets DURE_MUTANTS=1.
test.runIf(process.env.DURE_MUTANTS !== undefined)(
  'the comparison of releases detects a bug in the calls whose intended change it excuses',
  { timeout: 600_000 },
  async () => {
    const compare = join(import.meta.dirname, 'compare-process.ts')
    const { stdout } = await promisify(execFile)(process.execPath, [compare, MUTANT, SEED])
    expect(stdout.split('\n')).toContain('the calls of job 27')
  },
)
