import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { applyPatch } from '../apply-patch.ts'
import { hunt, seedsFrom } from '../hunt.ts'
import { makeCopy, readSource } from '../mutated-copy.ts'

const folder = import.meta.dirname
/** The search stops at the first seed that detects the bug. */
const SEEDS = 30
const WITHIN_MS = 300_000

/** A patch begins with its title. */
const mutants = readdirSync(folder)
  .filter((file) => file.endsWith('.patch'))
  .map((file) => {
    const text = readFileSync(join(folder, file), 'utf8')
    const end = text.indexOf('\n\n')
    return [text.slice('title: '.length, end), text.slice(end + 2)] as const
  })

describe('known bugs in the fast paths that the Node runtime shares with the simulator', () => {
  test.for(mutants)('%s applies', ([, patch]) => {
    for (const [path, text] of applyPatch(patch, readSource)) expect(text).not.toBe(readSource(path))
  })

  // `npm run test:long` sets DURE_MUTANTS=1.
  test.runIf(process.env.DURE_MUTANTS !== undefined).for(mutants)(
    'the standard scenario detects: %s',
    { timeout: 2 * WITHIN_MS },
    async ([title, patch]) => {
      const copy = makeCopy(patch)
      try {
        const seeds = seedsFrom(1, SEEDS)
        const { found, tried } = await hunt({
          root: copy.root,
          scenario: 'standing',
          seeds,
          without: [],
          withinMs: WITHIN_MS,
        })
        console.log(`${title}: ${found?.broken ?? 'not detected'}, after ${tried} seeds`)
        expect(found).toBeDefined()
        // A patch that does not load would also fail every seed.
        expect(found?.broken).not.toBe('the simulator itself failed')
      } finally {
        copy.remove()
      }
    },
  )
})
