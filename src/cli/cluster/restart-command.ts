import type { Command } from 'commander'
import type { NodeAddress } from '../../cluster/local/layout.ts'
import { askSupervisor } from '../../cluster/supervisor/control-client.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { type CommandContext, writeJson } from '../command-context.ts'
import { type GlobalOptions, localCluster } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { Progress } from '../output/progress.ts'
import { statusesOf } from './until-caught-up.ts'
import { untilSafeToStop } from './until-safe-to-stop.ts'

export function addRestartCommand(program: Command, context: CommandContext): void {
  withExamples(program.command('restart'), [
    ['dure restart --rolling', 'apply a new version or option; clients that retry see no failures'],
  ])
    .summary('restart the nodes one at a time')
    .description('restart the nodes one at a time, waiting for each to catch up')
    .requiredOption('--rolling', 'required: transfer leadership first, and keep a majority running')
    .action((_own, command) => restart(context, command.optsWithGlobals()))
}

/** Restarts the nodes one at a time. The leader goes last, so that leadership changes only once. */
async function restart(context: CommandContext, options: GlobalOptions): Promise<void> {
  const { directory, nodes } = localCluster(options, 'restart')
  const progress = options.json ? undefined : new Progress(context.shell.stderr)
  const untilSafe = () =>
    untilSafeToStop({
      nodes: nodes.map(({ node }) => node),
      statuses: () => statusesOf(nodes),
      show: (problem) => progress?.update(() => context.styles.stderr('quiet', problem)),
      runtime: nodeTime,
      signal: context.shell.interrupted,
    })
  try {
    await untilSafe()
    const leader = await leaderOf(nodes)
    const order = [
      ...nodes.filter(({ node }) => node !== leader),
      ...nodes.filter(({ node }) => node === leader),
    ]
    for (const [i, { node }] of order.entries()) {
      await askSupervisor(directory, { command: 'restart', node })
      await untilSafe()
      progress?.finish(
        `node ${node} ${context.styles.stderr('good', 'is back')}, ${i + 1} of ${order.length}`,
      )
    }
    if (options.json) await writeJson(context, { restarted: order.map(({ node }) => node) })
  } finally {
    progress?.abandon()
  }
}

async function leaderOf(nodes: readonly NodeAddress[]): Promise<number | undefined> {
  return (await statusesOf(nodes)).find(({ state }) => state === 'leader')?.node_id
}
