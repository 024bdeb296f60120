// Installs and builds what a script of the clone needs, and then runs it in this process.
import './require-node.js'
import modules from 'node:module'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { ensureBuilt, ensurePagesBuilt } from './build/ensure-built.js'
import { ensurePackages, groupsOfArguments, groupsOfScript } from './install/dev-dependencies.js'
import { root } from './paths.js'
import { usesSources } from './use-sources.js'

/**
 * @param {string} script
 * @param {string[]} args
 */
export async function launch(script, args) {
  ensurePackages([...groupsOfScript(script), ...groupsOfArguments(args)])
  if (usesSources()) ensurePagesBuilt()
  else ensureBuilt()
  process.argv.splice(1, process.argv.length, script, ...args)
  await import(pathToFileURL(resolve(script)).href)
}

/**
 * Runs the `dure` command.
 * @param {string[]} args
 */
export function launchCommand(args) {
  keepCompiledCode()
  return launch(join(root, usesSources() ? 'src/cli/main.ts' : 'dist/cli/main.cjs'), args)
}

/** A command then takes half the processor time. The nodes of a cluster inherit the cache. */
export function keepCompiledCode() {
  process.env.NODE_COMPILE_CACHE ??= join(root, 'node_modules/.cache/compiled')
  modules.enableCompileCache(process.env.NODE_COMPILE_CACHE)
}
