// Makes 'dure' and its other entries resolve to src/entries, for the files of this checkout. Load it with `--import`.
import { registerHooks } from 'node:module'
import { basename } from 'node:path'
import { manifest } from './build/layout.js'

const ROOT_URL = new URL('..', import.meta.url).href

registerHooks({
  resolve(specifier, context, next) {
    const isOwn = /^dure(\/|$)/.test(specifier) && context.parentURL?.startsWith(ROOT_URL)
    const built = isOwn ? manifest.exports[specifier.replace('dure', '.')]?.default : undefined
    if (built === undefined) return next(specifier, context)
    return { url: `${ROOT_URL}src/entries/${basename(built, '.js')}.ts`, shortCircuit: true }
  },
})
