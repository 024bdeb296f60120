import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { applyPatch } from '../apply-patch.ts'
import { makeCopy, prepareTest, readSource } from '../mutated-copy.ts'

const folder = import.meta.dirname
const OFFERS = 'test/engines/postgres-offers.system.test.ts'

/** A patch begins with its title, and a part of the name of the test that detects it. */
const mutants = readdirSync(folder)
  .filter((file) => file.endsWith('.patch'))
  .map((file) => {
    const text = readFileSync(join(folder, file), 'utf8')
    const [head, title, name] = /^title: (.+)\ntest: (.+)\n\n/.exec(text)!
    return [title!, { name: name!, patch: text.slice(head.length) }] as const
  })

describe('known bugs of offers, kept as patches', () => {
  test.for(mutants)('%s applies', ([, { patch }]) => {
    for (const [path, text] of applyPatch(patch, readSource)) expect(text).not.toBe(readSource(path))
  })

  test.runIf(process.env.DURE_MUTANTS !== undefined).for(mutants)(
    'the tests detect: %s',
    { timeout: 600_000 },
    ([, { name, patch }], { onTestFinished }) => {
      const { root, remove } = makeCopy(patch)
      onTestFinished(remove)
      const args = [...prepareTest(root, OFFERS), OFFERS, '-t', name]
      const env = { ...process.env, NO_COLOR: '1', DURE_REQUIRE_ENGINES: '1' }
      const { status, stdout, stderr } = spawnSync(process.execPath, args, {
        cwd: root,
        env,
        encoding: 'utf8',
      })
      expect(stderr, stdout).toContain('AssertionError')
      expect(status).toBe(1)
    },
  )
})
