// A rolldown plugin that puts an ES module in front of each CommonJS entry.
//
// A user's bundler may convert the package to one ES module, as `esbuild --format=esm` does. CommonJS code then has neither
// `__filename` nor a `require` that loads Node's built-in modules. So the ES module entries first store replacements for both in
// host.cjs, and the other files look there. That file also refuses an older Node.

const HOST = `'use strict'
// Bun and Deno report a version of Node that does not describe their JavaScript.
const { node, bun, deno } = globalThis.process?.versions ?? {}
if (Number.parseInt(node, 10) < 26 && !bun && !deno)
  throw new Error('Dure needs Node 26 or later, but this is Node ' + node + ': install a newer Node.')

// Set by host.js when the package is loaded with \`import\`. Deno rejects an export named \`require\`.
exports.nodeRequire = undefined
exports.url = undefined

// Drivers are CommonJS too, and fail to initialize in such a bundle. They are then loaded from node_modules.
exports.drivers = new Map()
exports.loadDriver = (name, failure) => {
  let driver
  try {
    driver = exports.nodeRequire(name)
  } catch {
    // The first error says why the driver could not be loaded.
    throw failure
  }
  exports.drivers.set(name, driver)
  return driver
}
`
const HOST_SETUP = `import { createRequire } from 'node:module'
import host from './host.cjs'

// A bundle in CommonJS format has no \`import.meta.url\`, and needs no replacements.
if (import.meta.url) {
  host.url = import.meta.url
  host.nodeRequire = createRequire(import.meta.url)
}
`
const STRICT = /^"use strict";\n/
const OWN_URL = '(dureHost.url ?? require("node:url").pathToFileURL(__filename).href)'
/** pg-connection-string requires `fs` without the prefix. */
const REQUIRE_BUILTIN = /(?<![\w.])require\(("node:[\w/]+"|"fs")\)/g
const REQUIRE_DRIVER = /(?<![\w.])require\(("(?:pg|mysql2|cassandra-driver)(?:\/\w+)?")\)/g
/** The `try` also tells bundlers that the driver is optional. */
const LOAD_DRIVER =
  '(dureHost.drivers.get($1) ?? (() => { try { return $&; } catch (error) { return dureHost.loadDriver($1, error); } })())'

export const esmEntries = {
  name: 'esm-entries',
  renderChunk(source) {
    const code = source
      .replace(REQUIRE_BUILTIN, '(dureHost.nodeRequire?.($1) ?? $&)')
      .replace(REQUIRE_DRIVER, LOAD_DRIVER)
      .replaceAll('dureHost.url', OWN_URL)
    if (code === source) return undefined
    return code.replace(STRICT, '$&const dureHost = require("../chunks/host.cjs");\n')
  },
  generateBundle(_options, files) {
    const emit = (fileName, source) => this.emitFile({ type: 'asset', fileName, source })
    const entries = Object.values(files).filter(({ fileName }) => fileName.startsWith('entries/'))
    for (const entry of entries) {
      const { fileName, exports } = entry
      // An older Node must be refused before other code fails on it.
      entry.code = entry.code.replace(STRICT, '$&require("../chunks/host.cjs");\n')
      const lines = [
        // Entries that use nothing of Node, such as dure/crdt, also load in a browser bundle.
        ...(needsHost(files, fileName) ? ["import '../chunks/host.js'"] : []),
        `import entry from './${fileName.slice('entries/'.length)}'`,
        '',
        ...exports.map((name) => `export const ${name} = entry.${name}`),
      ]
      emit(fileName.replace(/cjs$/, 'js'), `${lines.join('\n')}\n`)
    }
    emit('chunks/host.cjs', HOST)
    emit('chunks/host.js', HOST_SETUP)
  },
}

function needsHost(files, entry) {
  const reached = new Set([entry])
  for (const name of reached) {
    const { code = '', imports = [], dynamicImports = [] } = files[name] ?? {}
    if (code.includes('dureHost')) return true
    for (const imported of [...imports, ...dynamicImports]) reached.add(imported)
  }
  return false
}
