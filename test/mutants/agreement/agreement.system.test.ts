import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { applyPatch } from '../apply-patch.ts'
import { makeCopy, prepareTest, readSource } from '../mutated-copy.ts'

const folder = import.meta.dirname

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
