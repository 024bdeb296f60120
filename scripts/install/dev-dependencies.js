// The groups of packages in dev-dependencies/, which only some commands need.
//
// Each is installed in its own folder, and the packages that it names are linked into the root's node_modules. So every file
// of the checkout imports them by name, and no source folder needs a package.json, which would hide the package 'dure' from it.
import { existsSync, mkdirSync, readdirSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { root } from '../paths.js'
import { ensureInstalled, lockedPackages, readJson, suits } from './install.js'

export const FOR_SYSTEM_TESTS = ['test', 'examples', 'bench', 'system']

/** The groups of the scripts that scripts/run.js runs, by the start of their path. The first match applies. */
const GROUPS_OF_SCRIPTS = [
  ['scripts/check.js', [...FOR_SYSTEM_TESTS, 'lint']],
  // vitest.config.ts adds the others if system tests are selected.
  ['scripts/test.js', ['test']],
  ['bench/', ['examples', 'bench']],
  ['examples/shop/', []],
  ['examples/', ['examples']],
  ['test/', FOR_SYSTEM_TESTS],
]

/** Only the root keeps these. Prisma recognizes a pool by its class, and OpenTelemetry's types must be the root's. */
const SHARED = ['pg', '@types/pg', '@opentelemetry/api']

const modules = join(root, 'node_modules')
const groupsFolder = join(root, 'dev-dependencies')
const folderOf = (group) => join(groupsFolder, group)

const isInstalled = (group) => existsSync(join(folderOf(group), 'node_modules'))

/** Arguments with which a command or the shop may start a PostgreSQL server. */
const STARTS_POSTGRES = /^(postgres|--engine=postgres|--postgres|--database)(=|$)/

export const groupsOfArguments = (args) => (args.some((arg) => STARTS_POSTGRES.test(arg)) ? ['examples'] : [])

export function groupsOfScript(script) {
  const path = relative(root, script).replaceAll('\\', '/')
  return GROUPS_OF_SCRIPTS.find(([start]) => path.startsWith(start))?.[1] ?? []
}

/** Installs what is missing of the root's packages and of the named groups. Ends the process with a message when that fails. */
export function ensurePackages(groups = []) {
  const hasInstalled = ensureInstalled()
  if (hasInstalled) restoreLinks()
  for (const group of groups) {
    // A copy of the checkout may use the node_modules of the original.
    if (!isInstalled(group) && namedPackages(group).every(isInRoot)) continue
    ensureInstalled(folderOf(group), { without: SHARED })
    link(group)
  }
}

/** npm removes the links whenever it installs the root's packages. */
export function restoreLinks() {
  if (existsSync(groupsFolder)) readdirSync(groupsFolder).filter(isInstalled).forEach(link)
}

/** The lock file's entries for what the group's package.json names, on this platform. */
function namedPackages(group) {
  const locked = lockedPackages(folderOf(group))
  return Object.keys(locked['']?.devDependencies ?? {})
    .map((name) => ({ ...locked[`node_modules/${name}`], name }))
    .filter(suits)
}

const isInRoot = ({ name, version }) => readJson(join(modules, name, 'package.json'))?.version === version

function link(group) {
  const source = join(folderOf(group), 'node_modules')
  for (const { name, bin = {} } of namedPackages(group)) {
    linkPath(join(source, name), join(modules, name))
    for (const command of Object.keys(bin)) linkCommand(join(source, '.bin'), command)
  }
}

function linkCommand(folder, command) {
  if (process.platform !== 'win32') return linkPath(join(folder, command), join(modules, '.bin', command))
  // Only an administrator may link to a file there.
  mkdirSync(join(modules, '.bin'), { recursive: true })
  writeFileSync(join(modules, '.bin', `${command}.cmd`), `@"${join(folder, command)}.cmd" %*\r\n`)
}

function linkPath(target, path) {
  const isLinked = () => existsSync(path) && realpathSync(path) === realpathSync(target)
  if (!existsSync(target) || isLinked()) return
  mkdirSync(dirname(path), { recursive: true })
  rmSync(path, { recursive: true, force: true })
  try {
    // Relative, so that the checkout can be moved.
    symlinkSync(relative(realpathSync(dirname(path)), target), path, 'junction')
  } catch (error) {
    // Another command may have linked it first.
    if (!isLinked()) throw error
  }
}
