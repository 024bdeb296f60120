import { readdirSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import type { Command as Completed } from '@bomb.sh/tab'
import describe from '@bomb.sh/tab/commander'
import type { Command } from 'commander'
import { readClusterFile } from '../../cluster/local/cluster-file.ts'
import { type Layout, layoutOf, membersOf } from '../../cluster/local/layout.ts'

type Complete = (value: string, description: string) => void

const NODES = 5
const nodeCommands = ['kill', 'start', 'pause', 'resume', 'member promote', 'member remove']
/** Options and arguments whose value is a path, by name. */
const pathOptions = ['directory', 'import', 'into']
const pathArguments = ['file', 'directory', 'backup']

/**
 * `dure complete zsh` prints a shell script that calls `dure complete -- <words>` on each Tab. Call this last: it
 * completes only the commands that have already been added.
 */
export function addCompleteCommand(program: Command): void {
  const root = describe(program)
  // A command's own option hides a global one of the same name.
  root.optionLookupMode = 'local'
  const all = [root, ...root.commands.values()]
  for (const command of all) {
    // Global options are also accepted after the command name.
    for (const [name, option] of root.options)
      if (!command.options.has(name)) command.options.set(name, option)
    for (const name of pathOptions) onOption(command, name, completePaths)
    for (const argument of command.arguments.values())
      if (pathArguments.includes(argument.name)) argument.handler = completePaths
    onOption(command, 'node', completeNodes)
    onOption(command, 'keyspace', (complete) => complete('default', 'the default keyspace'))
  }
  for (const name of nodeCommands) {
    const argument = root.commands.get(name)?.arguments.get('node')
    if (argument !== undefined) argument.handler = completeNodes
  }
  const own = program.commands.find((command) => command.name() === 'complete')
  own?.description('print a shell completion script: source <(dure complete zsh)').helpGroup('More:')
}

function onOption(command: Completed, name: string, handler: (complete: Complete) => void): void {
  const option = command.options.get(name)
  if (option !== undefined && !option.isBoolean) option.handler = handler
}

/** Offers the nodes of the cluster in `--directory`, or 1 to 5 if there is no cluster yet. */
function completeNodes(complete: Complete): void {
  const words = process.argv.slice(2)
  const at = words.lastIndexOf('--directory')
  const directory = at === -1 ? './data/local' : (words[at + 1] ?? '.')
  let layout: Layout = layoutOf(NODES, undefined)
  try {
    layout = readClusterFile(resolve(directory)) ?? layout
  } catch {
    // Unreadable file: offer the defaults. The command itself will report the error.
  }
  for (const node of membersOf(layout)) complete(String(node), `node ${node}`)
}

/**
 * Completes the path that the user is typing by listing its directory. The shell script does not complete paths itself.
 */
function completePaths(complete: Complete): void {
  const last = process.argv.at(-1) ?? ''
  const word = last.includes('=') ? last.slice(last.indexOf('=') + 1) : last
  const directory = word.endsWith('/') ? word : dirname(word)
  const shown = word.endsWith('/') ? word : word.includes('/') ? `${directory}/`.replace('//', '/') : ''
  try {
    for (const entry of readdirSync(resolve(directory === '' ? '.' : directory), { withFileTypes: true })) {
      const path = join(shown, entry.name)
      complete(entry.isDirectory() ? `${path}/` : path, '')
    }
  } catch {
    // No such directory: nothing to offer.
  }
}
