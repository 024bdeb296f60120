import { execFile } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { describe, expect, test } from 'vitest'
import { applyPatch } from '../apply-patch.ts'
import { readSource } from '../mutated-copy.ts'

const folder = import.meta.dirname

/** A patch begins with its title, and the rule of the oracle that it breaks. */
const mutants = readdirSync(folder)
  .filter((file) => file.endsWith('.patch'))
  .map((file) => {
    const path = join(folder, file)
    const [, title, rule] = /^title: (.*)\nbreaks: (.*)\n/.exec(readFileSync(path, 'utf8'))!
    return [title!, rule!, path] as const
  })

describe('known bugs in the narration of the playground', () => {
  test.for(mutants)('%s applies', ([, , path]) => {
    for (const [file, text] of applyPatch(readFileSync(path, 'utf8'), readSource))
      expect(text).not.toBe(readSource(file))
  })

  // `npm run test:long` sets DURE_MUTANTS=1.
  test.runIf(process.env.DURE_MUTANTS !== undefined).for(mutants)(
    'random runs detect: %s',
    { timeout: 600_000 },
    async ([title, rule, path]) => {
      const { stdout } = await promisify(execFile)(process.execPath, [
        join(folder, 'search-process.ts'),
        path,
        rule,
      ])
      console.log(`${title}: ${stdout}`)
      expect(stdout).toContain(rule)
    },
  )
})
