// `npm run docs [-- build]`: serves or builds the documentation site. Its tools are a separate package in docs/, installed on first use,
// so that `npm start` and `npm test` do not wait for them.
import './require-node.js'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { ensurePagesBuilt } from './build/ensure-built.js'
import { ensurePackages } from './install/dev-dependencies.js'
import { ensureInstalled } from './install/install.js'
import { root } from './paths.js'

const docs = join(root, 'docs')
const args = process.argv.slice(2)
const command = args[0] === undefined || args[0].startsWith('-') ? 'dev' : args.shift()
if (command !== 'dev' && command !== 'build') {
  process.stderr.write(
    `dure: unknown command '${command}'. Use \`npm run docs\` or \`npm run docs -- build\`.\n`,
  )
  process.exit(64)
}

// The figures and the listings use the root's packages and sources.
ensurePackages()
ensurePagesBuilt()
ensureInstalled(docs)
// VitePress prints nothing until it has read every page.
if (command === 'dev') process.stderr.write('dure: starting the site, which can take a minute …\n')
const vitepress = join(docs, 'node_modules/vitepress/bin/vitepress.js')
process.argv.splice(1, process.argv.length, vitepress, command, docs, ...args)
await import(pathToFileURL(vitepress).href)
