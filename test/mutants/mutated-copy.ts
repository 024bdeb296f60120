import { cpSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { applyPatch } from './apply-patch.ts'

const root = resolve(import.meta.dirname, '../..')

/** Creates a runnable copy of the source with the patch applied, or an unmodified copy if there is no patch. */
export function makeCopy(patch: string | undefined): { readonly root: string; remove(): void } {
  const copy = temporaryDirectory('mutant')
  const remove = (): void => rmSync(copy, { recursive: true, force: true })
  try {
    cpSync(join(root, 'src'), join(copy, 'src'), {
      recursive: true,
      filter: (path) => !path.endsWith('.test.ts'),
    })
    cpSync(join(root, 'package.json'), join(copy, 'package.json'))
    symlinkSync(join(root, 'node_modules'), join(copy, 'node_modules'), 'junction')
    if (patch !== undefined) {
      for (const [path, text] of applyPatch(patch, readSource)) writeFileSync(join(copy, path), text)
    }
    return { root: copy, remove }
  } catch (error) {
    remove()
    throw error
  }
}

/** Returns the command that runs a test on the copy. */
export function prepareTest(copy: string, file: string): readonly string[] {
  for (const path of [file, 'test', 'bench']) cpSync(join(root, path), join(copy, path), { recursive: true })
  const setupFiles = ['test/tooling/suites/remove-directories.ts']
  const test = { testTimeout: 200_000, hookTimeout: 200_000, setupFiles }
  writeFileSync(join(copy, 'vitest.config.js'), `export default ${JSON.stringify({ test })}`)
  return ['node_modules/vitest/vitest.mjs', 'run']
}

export const readSource = (path: string): string => readFileSync(join(root, path), 'utf8')
