import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { applyPatch } from '../apply-patch.ts'
import { makeCopy, prepareTest, readSource } from '../mutated-copy.ts'

const folder = import.meta.dirname
const OFFERS = 'test/engines/postgres/jobs/offers.system.test.ts'
const NOTIFICATIONS = 'test/engines/postgres/jobs/notifications.system.test.ts'
const MODEL = 'test/model/offers/offers.slow.system.test.ts'

/** A patch begins with its title, a part of the name of the test that detects it, and whether the model does too. */
const mutants = readdirSync(folder)
  .filter((file) => file.endsWith('.patch'))
  .map((file) => {
    const text = readFileSync(join(folder, file), 'utf8')
    const [head, title, name, model] = /^title: (.+)\ntest: (.+)\n(model: detects it\n)?\n/.exec(text)!
    return [title!, { name: name!, isInModel: model !== undefined, patch: text.slice(head.length) }] as const
  })

/** Runs tests on a copy with the patch, which must fail, and returns their errors. */
function errorsWith(patch: string, selection: readonly string[], seeds = ''): string {
  const { root, remove } = makeCopy(patch)
  onTestFinished(remove)
  const args = [...prepareTest(root, OFFERS), ...selection]
  const env = { ...process.env, NO_COLOR: '1', DURE_REQUIRE_ENGINES: '1', DURE_SEED: seeds }
  const { status, stdout, stderr } = spawnSync(process.execPath, args, {
    cwd: root,
    env,
    encoding: 'utf8',
    maxBuffer: 2 ** 26,
  })
  expect(status, stdout).toBe(1)
  return stderr
}

describe('known bugs of offers, kept as patches', () => {
  test.for(mutants)('%s applies', ([, { patch }]) => {
    for (const [path, text] of applyPatch(patch, readSource)) expect(text).not.toBe(readSource(path))
  })

  test.runIf(process.env.DURE_MUTANTS !== undefined).for(mutants)(
    'the tests detect: %s',
    { timeout: 600_000 },
    ([, { name, patch }]) =>
      expect(errorsWith(patch, [OFFERS, NOTIFICATIONS, '-t', name])).toContain('AssertionError'),
  )

  test.runIf(process.env.DURE_MUTANTS !== undefined).for(mutants.filter(([, { isInModel }]) => isInModel))(
    'the model detects: %s',
    { timeout: 600_000 },
    ([, { patch }]) => expect(errorsWith(patch, [MODEL], '1-5')).toContain('AssertionError: Violated: '),
  )
})
