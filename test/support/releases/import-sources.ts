/**
 * Runs a program that imports `dure` and its other entries as users do, with the sources of this checkout:
 * `node --import ./test/support/releases/import-sources.ts program.ts`
 *
 * In a checkout of a release this prints what stands in the text file beside the program.
 */
import { readFileSync } from 'node:fs'
import { registerHooks } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'

const root = join(import.meta.dirname, '../../..')
const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))

registerHooks({
  resolve(specifier, context, next) {
    const built: string | undefined = /^dure(\/|$)/.test(specifier)
      ? exports[specifier.replace('dure', '.')]?.default
      : undefined
    if (built === undefined) return next(specifier, context)
    const source = join(root, built.replace('dist', 'src').replace(/js$/, 'ts'))
    return next(pathToFileURL(source).href, context)
  },
})
