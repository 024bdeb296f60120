import { globSync } from 'node:fs'
import { join, sep } from 'node:path'

/** All test files, relative to the root. */
export const listTestFiles = (): string[] =>
  globSync('{src,test,bench}/**/*.test.ts', { cwd: join(import.meta.dirname, '../../..') })
    .map((path) => path.replaceAll(sep, '/'))
    .sort()
