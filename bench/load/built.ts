import { createRequire } from 'node:module'
import { join } from 'node:path'

/**
 * The path of a program in the current build. A node that runs the sources spends seconds and over 100 MB on stripping
 * their types, which figures of time and memory must not include.
 */
export const built = (path: string): string =>
  join(createRequire(import.meta.url)('../../bin/checkout/current-build.cjs').currentBuild(), path)
