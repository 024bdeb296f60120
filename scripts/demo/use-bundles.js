// Loaded with `--import`, this makes a program of the shop run from its bundle. The services inherit the flag, so
// one that is started again after an edit runs the new code.
import { registerHooks } from 'node:module'
import { pathToFileURL } from 'node:url'
import { BUNDLES } from './files.js'
import { generated } from './generated.js'

const program = process.argv[1]

if (BUNDLES.has(program)) {
  const bundle = generated(BUNDLES.get(program), 'write-bundles.js')
  const hooks = registerHooks({
    resolve(specifier, context, next) {
      if (specifier !== pathToFileURL(program).href) return next(specifier, context)
      // A hook slows down every later import.
      hooks.deregister()
      return next(pathToFileURL(bundle).href, context)
    },
  })
}
