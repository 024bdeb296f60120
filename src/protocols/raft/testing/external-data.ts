import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import process from 'node:process'
import { fileURLToPath } from 'node:url'

/**
 * Reads the golden test files of etcd-io/raft (Apache-2.0), which are not part of this repository. They are looked up
 * in `DURE_EXTERNAL_DATA`, by default `../shared/data`. If they are missing, this returns undefined, or throws in CI.
 */
export function goldenFiles(
  folder: string,
): readonly { readonly name: string; readonly content: string }[] | undefined {
  const root = join(dirname(fileURLToPath(import.meta.url)), '../../../..')
  const path = join(process.env.DURE_EXTERNAL_DATA ?? join(root, '../shared/data'), 'raft', folder)
  if (!existsSync(path)) {
    if (process.env.CI && process.env.DURE_EXTERNAL_DATA !== 'none')
      throw new Error(
        `golden files are missing at ${path}: set DURE_EXTERNAL_DATA to their folder, or to none`,
      )
    return undefined
  }
  return readdirSync(path)
    .filter((name) => name.endsWith('.txt'))
    .sort()
    .map((name) => ({ name, content: readFileSync(join(path, name), 'utf8') }))
}
