// Installs what package-lock.json asks for and node_modules lacks.
import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../paths.js'

/** Where npm notes what it installed. */
export const INSTALLED = 'node_modules/.package-lock.json'

/**
 * Installs what the package in `directory` lacks; output goes to stderr. Ends the process with a message when that fails.
 * The packages named in `without` are removed, so that the others find them in a folder above. Returns whether npm ran.
 */
export function ensureInstalled(directory = root, { without = [] } = {}) {
  const isComplete = missingPackages(directory, without).length === 0
  if (!isComplete) install(directory, without)
  for (const name of without) rmSync(join(directory, 'node_modules', name), { recursive: true, force: true })
  const still = isComplete ? [] : missingPackages(directory, without)
  if (still.length > 0) {
    fail(
      `npm finished, but ${summary(still)} did not arrive. Remove ${join(directory, 'node_modules')} and run \`npm ci\` in ${directory}.`,
    )
  }
  return !isComplete
}

function install(directory, without) {
  const result = spawnSync(process.execPath, [join(import.meta.dirname, 'install-packages.js'), ...without], {
    cwd: directory,
    stdio: ['ignore', 'ignore', 2],
    // Under `npm install --global` npm tells its children to install globally, too.
    env: { ...process.env, npm_config_global: undefined },
  })
  if (result.status !== 0) {
    const found = result.error?.message ?? `npm ended with ${result.signal ?? `exit code ${result.status}`}`
    fail(
      `the packages could not be installed: ${found}. Run \`npm ci\` in ${directory} to see why, then try again.`,
    )
  }
}

/** Names in package-lock.json that this platform needs and node_modules does not hold in that version. */
export function missingPackages(directory, without) {
  const wanted = lockedPackages(directory)
  const found = readJson(join(directory, INSTALLED))?.packages ?? {}
  const native = wanted['']?.optionalDependencies ?? {}
  const missing = []
  for (const [path, entry] of Object.entries(wanted)) {
    if (!path.startsWith('node_modules/') || entry.peer || !suits(entry)) continue
    const name = path.slice(path.lastIndexOf('node_modules/') + 'node_modules/'.length)
    // A package that may fail to install is not worth stopping for, unless it is one of Dure's native packages,
    // which are optional only for users of the published package.
    if (entry.optional && !(name in native)) continue
    if (found[path]?.version !== entry.version || !existsSync(join(directory, path, 'package.json')))
      missing.push(name)
  }
  return missing.filter((name) => !without.includes(name))
}

export const lockedPackages = (directory) => readJson(join(directory, 'package-lock.json'))?.packages ?? {}

export function readJson(file) {
  try {
    return JSON.parse(readFileSync(file, 'utf8'))
  } catch {
    // A file that is absent or was cut short records no package.
    return undefined
  }
}

export const suits = (entry) => allows(entry.os, process.platform) && allows(entry.cpu, process.arch)
const allows = (list, value) => list === undefined || list.includes(value)

export function summary(names) {
  const shown = names.slice(0, 4).join(', ')
  return names.length > 4 ? `${shown} and ${names.length - 4} more` : shown
}

function fail(message) {
  process.stderr.write(`dure: ${message}\n`)
  process.exit(1)
}
