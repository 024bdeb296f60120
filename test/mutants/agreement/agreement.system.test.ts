import { spawnSync } from 'node:child_process'
import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { describe, expect, test } from 'vitest'
import { applyPatch } from '../apply-patch.ts'
import { makeCopy, readSource } from '../mutated-copy.ts'

const folder = import.meta.dirname
const root = resolve(folder, '../../..')

/**
 * A patch begins with its title, the command that detects it (`simulate: OPTIONS` or `test: FILE OPTIONS`), and text
 * that the command's output must contain.
 */
const mutants = readdirSync(folder)
  .filter((file) => file.endsWith('.patch'))
  .map((file) => {
    const text = readFileSync(join(folder, file), 'utf8')
    const [head, title, by, words, says] = /^title: (.+)\n(simulate|test): (.+)\nsays: (.+)\n\n/.exec(text)!
    return [title!, { by, words: words!.split(' '), says: says!, patch: text.slice(head.length) }] as const
  })

/** Returns the command that runs a test on the copy. */
function prepareTest(copy: string, file: string): readonly string[] {
  for (const path of [file, 'test/engines', 'test/suites', 'bench'])
    cpSync(join(root, path), join(copy, path), { recursive: true })
  const test = { testTimeout: 200_000, hookTimeout: 200_000 }
  writeFileSync(join(copy, 'vitest.config.js'), `export default ${JSON.stringify({ test })}`)
  return ['node_modules/vitest/vitest.mjs', 'run']
}

describe('known bugs of protocols, two-phase commit and sagas, kept as patches', () => {
  test.for(mutants)('%s applies', ([, { patch }]) => {
    for (const [path, text] of applyPatch(patch, readSource)) expect(text).not.toBe(readSource(path))
  })

  // Some of them need PostgreSQL or MariaDB.
  test.runIf(process.env.DURE_MUTANTS !== undefined).for(mutants)(
    'the tests detect: %s',
    ([, { by, words, says, patch }]) => {
      const copy = makeCopy(patch)
      try {
        const command = by === 'test' ? prepareTest(copy.root, words[0]!) : ['src/cli/main.ts', 'simulate']
        const env = { ...process.env, NO_COLOR: '1', DURE_REQUIRE_ENGINES: '1', DURE_MARIADB: '1' }
        const { status, stdout, stderr } = spawnSync(process.execPath, [...command, ...words], {
          cwd: copy.root,
          env,
          encoding: 'utf8',
        })
        expect(stdout + stderr).toContain(says)
        expect(status).toBe(1)
      } finally {
        copy.remove()
      }
    },
  )
})
