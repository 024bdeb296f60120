import { execFile } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { describe, expect, test } from 'vitest'
import { runSeed } from '../../model/run-seed.ts'
import { applyPatch } from '../apply-patch.ts'
import { readSource } from '../mutated-copy.ts'
import { readModelMutant } from './model-mutant.ts'

const mutants = readdirSync(import.meta.dirname)
  .filter((file) => file.endsWith('.patch'))
  .map(readModelMutant)

describe('known bugs where the features of jobs and sagas meet', () => {
  test.for(mutants)('$file applies', ({ patch }) => {
    for (const [path, text] of applyPatch(patch, readSource)) expect(text).not.toBe(readSource(path))
  })

  // `npm run test:long` sets DURE_MUTANTS=1.
  test.runIf(process.env.DURE_MUTANTS !== undefined).for(mutants)(
    'the model-based test detects $file',
    { timeout: 600_000 },
    async ({ file, title }) => {
      const search = fileURLToPath(new URL('./search-process.ts', import.meta.url))
      const { stdout } = await promisify(execFile)(process.execPath, [search, file])
      expect(stdout, 'the seed that detects it').toMatch(/^\d+\n$/)
      console.log(`${title}: detected by seed ${Number(stdout)}`)
      expect(await runSeed(Number(stdout), { shrinkRuns: 0 }), 'that seed without the bug').toBeUndefined()
    },
  )
})
