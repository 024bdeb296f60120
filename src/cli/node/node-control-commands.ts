import { resolve } from 'node:path'
import type { Command } from 'commander'
import { readClusterFile } from '../../cluster/local/cluster-file.ts'
import { addressesOf, NODE_NUMBER_MAX } from '../../cluster/local/layout.ts'
import { askSupervisor } from '../../cluster/supervisor/control-client.ts'
import { untilCaughtUp } from '../cluster/until-caught-up.ts'
import { type CommandContext, say, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { wholeNumber } from '../parse/arguments.ts'

type NodeCommandName = 'kill' | 'start' | 'pause' | 'resume'

const descriptions: Readonly<Record<NodeCommandName, string>> = {
  kill: 'kill a node, as a power failure would (SIGKILL)',
  start: 'start a node that was killed or crashed',
  pause: 'freeze a node; its connections stay open (SIGSTOP)',
  resume: 'resume a paused node (SIGCONT)',
}

const done: Readonly<Record<NodeCommandName, string>> = {
  kill: 'is dead',
  start: 'is running',
  pause: 'is paused',
  resume: 'runs again',
}

export function addNodeControlCommands(program: Command, context: CommandContext): void {
  for (const name of ['kill', 'start', 'pause', 'resume'] as const) {
    withExamples(program.command(name), [[`dure ${name} 3`, '']])
      .argument('<node>', '', wholeNumber(1, NODE_NUMBER_MAX))
      .description(descriptions[name])
      .action((node: number, _own, command) => control(context, name, node, command.optsWithGlobals()))
  }
}

async function control(
  context: CommandContext,
  command: NodeCommandName,
  node: number,
  options: GlobalOptions,
): Promise<void> {
  const directory = resolve(options.directory)
  const [info] = await askSupervisor(directory, { command, node })
  const file = command === 'start' ? readClusterFile(directory) : undefined
  if (file !== undefined) await untilCaughtUp(context, addressesOf(file))
  if (options.json) return writeJson(context, info)
  const { stderr } = context.styles
  const tone = command === 'kill' ? 'bad' : command === 'pause' ? 'warn' : 'good'
  say(context, `node ${node} ${stderr(tone, done[command])}`)
}
