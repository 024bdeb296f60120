import { stripTypeScriptTypes } from 'node:module'
import { resolve } from 'node:path'
import { describe, expect, test } from 'vitest'
import { readMutant, readMutants } from '../support/read-mutants.ts'
import { applyPatch } from './apply-patch.ts'
import { hunt, seedsFrom } from './hunt.ts'
import { makeCopy, readSource } from './mutated-copy.ts'

const PITFALLS = 20
/** This mutant is detected quickly, at the first crash. */
const CHEAP = 'acknowledged-before-the-sync'
const WITHIN_MS = 20_000
const SEARCH_MS = 1_800_000

describe('known bugs, kept as patches', () => {
  const mutants = readMutants()

  test('every pitfall has a patch', () => {
    const numbers = Array.from({ length: PITFALLS }, (_, i) => String(i + 1).padStart(2, '0'))
    // Higher numbers are bugs of watches, leases and time.
    const found = new Set(mutants.map(({ number }) => number).filter((number) => Number(number) <= PITFALLS))
    expect([...found]).toEqual(numbers)
  })

  test.for(mutants.map((mutant) => [`${mutant.number} ${mutant.name}`, mutant] as const))(
    '%s applies to the current source, and the result is valid TypeScript',
    ([, { patch }]) => {
      for (const [path, text] of applyPatch(patch, readSource)) {
        expect(text).not.toBe(readSource(path))
        expect(stripTypeScriptTypes(text)).not.toBe('')
      }
    },
  )

  test.runIf(process.env.DURE_MUTANTS !== undefined).for(mutants)(
    'the simulator detects $number $name',
    { timeout: 2 * SEARCH_MS },
    async ({ patch, scenario }, { onTestFinished }) => {
      const { root, remove } = makeCopy(patch)
      onTestFinished(remove)
      const { found } = await hunt({
        root,
        scenario,
        without: [],
        withinMs: SEARCH_MS,
        seeds: seedsFrom(3, 300),
      })
      expect(found).toBeDefined()
      // A patch that does not load would also fail every seed.
      expect(found?.broken).not.toBe('the simulator itself failed')
    },
  )

  test('a seed that detects a bug finds nothing in the unpatched source', async () => {
    const { patch, scenario } = mutants.find(({ name }) => name === CHEAP)!
    const copy = makeCopy(patch)
    try {
      const order = { scenario, without: [], withinMs: WITHIN_MS }
      const { found } = await hunt({ ...order, root: copy.root, seeds: seedsFrom(1, 5) })
      expect(found).toBeDefined()
      const root = resolve(import.meta.dirname, '../..')
      const unpatched = await hunt({ ...order, root, seeds: [found!.seed] })
      expect(unpatched.tried).toBe(1)
      expect(unpatched.found).toBeUndefined()
    } finally {
      copy.remove()
    }
  })
})

describe('a patch', () => {
  const patch = '--- a/x.ts\n+++ b/x.ts\n@@ -1,3 +1,3 @@\n one\n-two\n+deux\n three\n'

  test('applies even if its lines have moved', () => {
    const changed = applyPatch(patch, () => 'zero\none\ntwo\nthree\n')
    expect([...changed]).toEqual([['x.ts', 'zero\none\ndeux\nthree\n']])
  })

  test('is refused if its lines are missing or occur twice', () => {
    expect(() => applyPatch(patch, () => 'one\n2\nthree\n')).toThrow('x.ts holds these lines no more')
    expect(() => applyPatch(patch, () => 'one\ntwo\nthree\n'.repeat(2))).toThrow('twice')
    expect(() => applyPatch('', () => '')).toThrow('changes nothing')
  })

  test('is refused if it names an unknown fault, or has an invalid file name', () => {
    const head = 'title: a\nbug: b\n  and more\nseen in: c\nscenario: standing\nfaults: crash\nbreaks: d\n\n'
    expect(readMutant('01-a.patch', head + patch)).toMatchObject({ bug: 'b and more', faults: ['crash'] })
    expect(() => readMutant('01-a.patch', head.replace('crash', 'flood'))).toThrow('flood')
    expect(() => readMutant('a.patch', head)).toThrow('is not named like')
  })
})
