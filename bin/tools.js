// The packages in tools/, which only some commands need. Plain JavaScript for any Node from 20 on.
//
// Each is installed in its own folder, and the packages that it names are linked into the root's node_modules. So every file
// of the checkout imports them by name, and no source folder needs a package.json, which would hide the package 'dure' from it.
import { existsSync, mkdirSync, readdirSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { ensureInstalled, lockedPackages, readJson, suits } from './install.js'
import { root } from './paths.js'

export const FOR_SYSTEM_TESTS = ['test', 'examples', 'bench', 'system']

/** The tools of the scripts that bin/run.js runs, by the start of their path. The first match applies. */
const TOOLS_OF_SCRIPTS = [
  ['bin/check.js', [...FOR_SYSTEM_TESTS, 'lint']],
  // vitest.config.ts adds the others if system tests are selected.
  ['bin/test.js', ['test']],
  ['bench/', ['examples', 'bench']],
  ['examples/shop/', []],
  ['examples/', ['examples']],
  ['test/', FOR_SYSTEM_TESTS],
]

/** Only the root keeps these. Prisma recognizes a pool by its class, and OpenTelemetry's types must be the root's. */
const SHARED = ['pg', '@types/pg', '@opentelemetry/api']

const modules = join(root, 'node_modules')
const folderOf = (tool) => join(root, 'tools', tool)

export const isToolInstalled = (tool) => existsSync(join(folderOf(tool), 'node_modules'))

/** Arguments with which a command or the shop may start a PostgreSQL server. */
const STARTS_POSTGRES = /^(postgres|--engine=postgres|--postgres|--database)(=|$)/

export const toolsOfArguments = (args) => (args.some((arg) => STARTS_POSTGRES.test(arg)) ? ['examples'] : [])

export function toolsOfScript(script) {
  const path = relative(root, script).replaceAll('\\', '/')
  return TOOLS_OF_SCRIPTS.find(([start]) => path.startsWith(start))?.[1] ?? []
}

/** Installs and links what is missing of the named folders of tools/. Ends the process with a message when that fails. */
export function ensureTools(tools) {
  for (const tool of tools) {
    // A copy of the checkout may use the node_modules of the original.
    if (!isToolInstalled(tool) && namedPackages(tool).every(isInRoot)) continue
    ensureInstalled(folderOf(tool), { without: SHARED })
    link(tool)
  }
}

/** npm removes the links whenever it installs the root's packages. */
export function restoreLinks() {
  if (existsSync(join(root, 'tools'))) readdirSync(join(root, 'tools')).filter(isToolInstalled).forEach(link)
}

/** The lock file's entries for what the tool's package.json names, on this platform. */
function namedPackages(tool) {
  const locked = lockedPackages(folderOf(tool))
  return Object.keys({ ...locked['']?.devDependencies, ...locked['']?.optionalDependencies })
    .map((name) => ({ ...locked[`node_modules/${name}`], name }))
    .filter(suits)
}

const isInRoot = ({ name, version }) => readJson(join(modules, name, 'package.json'))?.version === version

function link(tool) {
  const source = join(folderOf(tool), 'node_modules')
  for (const { name, bin = {} } of namedPackages(tool)) {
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
