#!/usr/bin/env node
// The `dure` command. It imports by name only what older Nodes have too, so that they reach the check below.
import { existsSync } from 'node:fs'
import modules from 'node:module'
import { dirname } from 'node:path'

const has = (path) => existsSync(new URL(path, import.meta.url))

if (Number.parseInt(process.versions.node, 10) < 26) {
  fail(`Dure needs Node 26 or later, but this is Node ${process.versions.node}: install a newer Node.`)
} else if (has('../scripts/launch.js')) {
  const { launchCommand } = await import('../scripts/launch.js')
  await launchCommand(process.argv.slice(2))
} else if (has('../dist/cli/main.cjs')) {
  modules.enableCompileCache()
  modules.createRequire(import.meta.url)('../dist/cli/main.cjs')
} else {
  fail(
    `dure: The copy of Dure in ${dirname(import.meta.dirname)} is not built, because it was installed from its ` +
      'sources without its `prepare` script, as `--ignore-scripts` does. Install a tarball instead: download ' +
      'dure-<version>.tgz from a release, or run `npm pack` in a clone.',
  )
}

/** @param {string} message */
function fail(message) {
  process.stderr.write(`${message}\n`)
  process.exitCode = 1
}
