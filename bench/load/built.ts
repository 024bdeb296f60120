import { createRequire } from 'node:module'
import { join } from 'node:path'

/**
 * The path of a program in dist/, which is built first if it is outdated. A node that runs the sources spends seconds and over 100 MB on stripping
 * their types, which figures of time and memory must not include.
 */
export function built(path: string): string {
  createRequire(import.meta.url)('../../scripts/build/ensure-built.js').ensureBuilt()
  return join(import.meta.dirname, '../../dist', path)
}
