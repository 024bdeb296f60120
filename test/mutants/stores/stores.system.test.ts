import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { applyPatch } from '../apply-patch.ts'
import { makeCopy, prepareTest, readSource } from '../mutated-copy.ts'

const folder = import.meta.dirname
const GROWTH = 'test/stores/growth/growth.slow.system.test.ts'

/** A patch begins with its title, a seed of the growth test that detects it, and text that the failure must contain. */
const mutants = readdirSync(folder)
  .filter((file) => file.endsWith('.patch'))
  .map((file) => {
    const text = readFileSync(join(folder, file), 'utf8')
    const [head, title, seed, says] = /^title: (.+)\nseed: (.+)\nsays: (.+)\n\n/.exec(text)!
    return [title!, { seed: seed!, says: says!, patch: text.slice(head.length) }] as const
  })

describe('known bugs in the copies of many stores, kept as patches', () => {
  test.for(mutants)('%s applies', ([, { patch }]) => {
    for (const [path, text] of applyPatch(patch, readSource)) expect(text).not.toBe(readSource(path))
  })

  test.runIf(process.env.DURE_MUTANTS !== undefined).for(mutants)(
    'the growth test detects: %s',
    { timeout: 1_200_000 },
    ([, { seed, says, patch }], { onTestFinished }) => {
      const { root, remove } = makeCopy(patch)
      onTestFinished(remove)
      const args = [...prepareTest(root, GROWTH), GROWTH, '-t', `seed ${seed}$`]
      const env = { ...process.env, NO_COLOR: '1', DURE_REQUIRE_ENGINES: '1', DURE_SEED: seed }
      const { status, stdout, stderr } = spawnSync(process.execPath, args, {
        cwd: root,
        env,
        encoding: 'utf8',
      })
      // The output also quotes the lines around the failure, which may have other messages.
      expect(/^\w*Error: .*/m.exec(stderr)?.[0], stdout + stderr).toContain(says)
      expect(status).toBe(1)
    },
  )
})
