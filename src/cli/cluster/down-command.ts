import type { Command } from 'commander'
import { askSupervisor } from '../../cluster/supervisor/control-client.ts'
import { type CommandContext, say, writeJson } from '../command-context.ts'
import { type GlobalOptions, localCluster } from '../options.ts'
import { withExamples } from '../output/examples.ts'

export function addDownCommand(program: Command, context: CommandContext): void {
  withExamples(program.command('down'), [['dure down', 'keeps the data; dure up starts the cluster again']])
    .description('stop the local cluster from any terminal')
    .action((_own, command) => down(context, command.optsWithGlobals()))
}

async function down(context: CommandContext, options: GlobalOptions): Promise<void> {
  const { directory } = localCluster(options, 'down')
  const nodes = await askSupervisor(directory, { command: 'stop' })
  if (options.json) return writeJson(context, { stopped: nodes.map(({ node }) => node) })
  say(
    context,
    `the cluster in ${options.directory} is ${context.styles.stderr('good', 'stopped')}; its data is kept`,
  )
}
