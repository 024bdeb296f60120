import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import process from 'node:process'
import { fileURLToPath } from 'node:url'

export interface ExternalHistory {
  /** The file name with its folder, such as `elle/bank.edn`. */
  readonly name: string
  readonly path: string
  readonly bytes: Uint8Array
}

/**
 * Loads histories that other projects recorded, which are not part of this repository. It reads `folder`
 * recursively under `DURE_EXTERNAL_DATA`, or under `../shared/data` next to the repository. Returns undefined
 * if they are missing, which is an error in continuous integration.
 */
export function externalHistories(folder: string): readonly ExternalHistory[] | undefined {
  const root = join(dirname(fileURLToPath(import.meta.url)), '../../../../..')
  const histories = join(process.env.DURE_EXTERNAL_DATA ?? join(root, '../shared/data'), 'histories')
  const path = join(histories, folder)
  if (existsSync(path)) return filesOf(path, folder)
  if (process.env.CI && process.env.DURE_EXTERNAL_DATA !== 'none')
    throw new Error(`histories are missing at ${path}: set DURE_EXTERNAL_DATA to their folder, or to none`)
  return undefined
}

function filesOf(path: string, name: string): readonly ExternalHistory[] {
  if (statSync(path).isDirectory())
    return readdirSync(path)
      .sort()
      .flatMap((entry) => filesOf(join(path, entry), name === '' ? entry : `${name}/${entry}`))
  return /\.(edn|json|log|txt)$/.test(path) ? [{ name, path, bytes: readFileSync(path) }] : []
}
