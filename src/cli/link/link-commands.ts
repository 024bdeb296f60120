import type { Command } from 'commander'
import { type LinkSummary, listLinks } from '../../blocks/link/inspect.ts'
import { formatCount } from '../../foundation/text/counted.ts'
import { printable } from '../../terminal/style.ts'
import { renderTable } from '../../terminal/table.ts'
import { type CommandContext, say, withOperatorStore, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { createLink, pauseLink, removeLink, resumeLink } from './change-link.ts'
import { namedPair } from './linked-clusters.ts'

export function addLinkCommands(program: Command, context: CommandContext): void {
  const link = withExamples(program.command('link'), [
    ['dure link create eu us --keyspace catalogue', 'local clusters in data/eu and data/us'],
    ['dure link create eu=10.0.0.1:7001 us=10.1.0.1:7001 --keyspace catalogue', 'remote clusters'],
    ['dure link list', 'show the replication lag'],
    ['dure link pause eu us --keyspace catalogue', 'until dure link resume'],
  ]).description('replicate a keyspace between two clusters (multi-master)')
  const ofPair = (name: string, description: string, run: typeof createLink): Command =>
    link
      .command(`${name} <cluster> <other>`)
      .description(description)
      .option(
        '--certificates-of <cluster=path>',
        'certificates directory of one cluster; its token is read from DURE_USER_TOKEN_<CLUSTER>',
        (given: string, before: readonly string[] = []) => [...before, given],
      )
      .action((one, other, _own, command) => run(context, namedPair(one, other), command.optsWithGlobals()))
  ofPair('create', 'start replicating the keyspace in both directions, including existing data', createLink)
    .option('--conflicts <rule>', 'how concurrent writes are resolved: newest, or prefer:CLUSTER', 'newest')
    .option('--force', FORCE)
  link
    .command('list')
    .description('list the links of this cluster and their replication lag')
    .action((_own, command) => list(context, command.optsWithGlobals()))
  ofPair('pause', 'pause replication in both directions; only the first cluster must be reachable', pauseLink)
  ofPair('resume', 'resume replication after a pause or a restore', resumeLink).option('--force', FORCE)
  ofPair('remove', 'stop replicating the keyspace; both clusters keep their data', removeLink)
}

const FORCE = 'link a restored copy although its original may still run; the original is disconnected'

async function list(context: CommandContext, options: GlobalOptions): Promise<void> {
  const read = { timeoutMs: options.timeoutMs }
  const found = await withOperatorStore(context, options, 'link list', (store) => listLinks(store, read))
  if (options.json) {
    for (const link of found) await writeJson(context, link)
    return
  }
  if (found.length === 0) return say(context, 'this cluster has no links: see dure link create')
  const columns = [
    { title: 'KEYSPACE', align: 'left' },
    { title: 'TO', align: 'left' },
    { title: 'COPIED', align: 'right' },
    { title: 'LAG', align: 'left' },
  ] as const
  const rows = found.map((link) =>
    [link.keyspace, link.other, formatCount(link.state?.copied ?? 0), printable(describeLag(link))].map(
      (text) => ({
        text,
      }),
    ),
  )
  await writeData(context, renderTable(columns, rows, context.styles.stdout))
}

function describeLag({ paused, state }: LinkSummary): string {
  if (paused !== undefined)
    return `paused by ${paused.by === 'restore' ? 'a restore' : 'an operator'}: see dure link resume`
  if (state?.waitingSinceMs === undefined) return 'none'
  const seconds = Math.round((Date.now() - state.waitingSinceMs) / 1_000)
  return `${formatCount(seconds)} s: ${state.problem ?? 'changes are pending'}`
}
