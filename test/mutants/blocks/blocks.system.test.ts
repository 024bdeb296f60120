import { execFile } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { describe, expect, test } from 'vitest'
import { applyPatch } from '../apply-patch.ts'
import { readSource } from '../mutated-copy.ts'
import type { StagedOrder } from './staged-process.ts'

const folder = import.meta.dirname
/** Most bugs are detected by the first one or two seeds. */
const SEEDS = 20

async function verdictOf(order: StagedOrder): Promise<string> {
  const script = join(folder, 'staged-process.ts')
  const words = ['--no-warnings', script, JSON.stringify(order)]
  return (await promisify(execFile)(process.execPath, words)).stdout
}

/**
 * A patch begins with its title and the workload that detects it. If few seeds detect the bug, it also names a range of
 * seeds.
 */
const mutants = readdirSync(folder)
  .filter((file) => file.endsWith('.patch'))
  .map((file) => {
    const text = readFileSync(join(folder, file), 'utf8')
    const [, title = '', workload = '', first = 1, last = SEEDS] =
      /^title: (.+)\nworkload: (.+)\n(?:seeds: (\d+)-(\d+)\n)?\n/.exec(text) ?? []
    return {
      title,
      workload,
      firstSeed: Number(first),
      seeds: Number(last),
      patch: text.slice(text.indexOf('\n\n') + 2),
    }
  })

/** `npm run test:long` sets this. Otherwise only the first mutant runs, to show that the mechanism works. */
const isThorough = process.env.DURE_MUTANTS !== undefined

describe('known bugs of blocks, kept as patches', () => {
  test.for(mutants.map(({ title, patch }) => [title, patch] as const))('%s applies', ([, patch]) => {
    for (const [path, text] of applyPatch(patch, readSource)) expect(text).not.toBe(readSource(path))
  })

  test.for((isThorough ? mutants : mutants.slice(0, 1)).map((mutant) => [mutant.title, mutant] as const))(
    'the tests detect: %s',
    async ([, { workload, patch, firstSeed, seeds }]) => {
      expect(await verdictOf({ patch, workload, firstSeed, seeds })).toBe('invalid')
    },
  )

  test.runIf(isThorough).for([...new Set(mutants.map(({ workload }) => workload))])(
    '%s passes on the unpatched source',
    async (workload) => {
      expect(await verdictOf({ workload, seeds: 1 })).toBe('valid')
    },
  )
})
