// Installs what package-lock.json asks for and node_modules lacks. Plain JavaScript for any Node from 20 on.
import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join, relative } from 'node:path'
import { root } from './paths.js'

/** Where npm notes what it installed. */
const INSTALLED = 'node_modules/.package-lock.json'

/** A calling npm passes its settings on, as in `npm install --omit=optional` or `npm pack --dry-run`. These overrule them. */
const NPM_OPTIONS = [
  '--no-dry-run',
  '--no-package-lock-only',
  '--include=dev',
  '--include=optional',
  '--prefer-offline',
  '--no-progress',
  '--no-fund',
  '--no-audit',
  '--loglevel=error',
]

/**
 * Installs what the package in `directory` lacks; output goes to stderr. Ends the process with a message when that fails.
 * The packages named in `without` are removed, so that the others find them in a folder above. Returns whether npm ran.
 */
export function ensureInstalled(directory = root, { without = [] } = {}) {
  const findMissing = () => missingPackages(directory).filter((name) => !without.includes(name))
  const missing = findMissing()
  if (missing.length > 0) install(directory, missing)
  for (const name of without) rmSync(join(directory, 'node_modules', name), { recursive: true, force: true })
  const still = missing.length > 0 ? findMissing() : []
  if (still.length > 0) {
    fail(
      `npm finished, but ${summary(still)} did not arrive. Remove ${join(directory, 'node_modules')} and run \`npm ci\` in ${directory}.`,
    )
  }
  return missing.length > 0
}

function install(directory, missing) {
  const fresh = !existsSync(join(directory, INSTALLED))
  const lockFile = relative(root, join(directory, 'package-lock.json'))
  const what = fresh ? `the packages of ${lockFile}` : `what is missing: ${summary(missing)}`
  process.stderr.write(`dure: installing ${what} …\n`)
  // `npm ci` empties node_modules first: never under a cluster that may be running from it.
  const command = fresh ? ['ci'] : ['install', '--no-save']
  const script = join(root, 'bin/npm-with-progress.js')
  const result = spawnSync(process.execPath, [script, ...command, ...NPM_OPTIONS], {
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
function missingPackages(directory) {
  const wanted = lockedPackages(directory)
  const found = readJson(join(directory, INSTALLED))?.packages ?? {}
  const native = wanted['']?.optionalDependencies ?? {}
  const missing = []
  for (const [path, entry] of Object.entries(wanted)) {
    if (!path.startsWith('node_modules/') || entry.peer || !suits(entry)) continue
    const name = path.slice(path.lastIndexOf('node_modules/') + 'node_modules/'.length)
    // A package that may fail to install is not worth stopping for, unless it is the Node that runs everything, or one
    // of Dure's native packages, which are optional only for users of the published package.
    if (entry.optional && !/^node-(bin-)?(linux|darwin|win)-/.test(name) && !(name in native)) continue
    if (found[path]?.version !== entry.version || !existsSync(join(directory, path, 'package.json')))
      missing.push(name)
  }
  return missing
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

function summary(names) {
  const shown = names.slice(0, 4).join(', ')
  return names.length > 4 ? `${shown} and ${names.length - 4} more` : shown
}

function fail(message) {
  process.stderr.write(`dure: ${message}\n`)
  process.exit(1)
}
