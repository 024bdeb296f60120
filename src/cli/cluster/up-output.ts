// What `dure up` prints about its cluster: the nodes, the dashboard, commands to try, and the supervisor's events.
import { resolve } from 'node:path'
import type { NodeAddress } from '../../cluster/local/layout.ts'
import type { SupervisorEvent } from '../../cluster/supervisor/supervisor.ts'
import { formatDuration } from '../../terminal/format.ts'
import { printable } from '../../terminal/style.ts'
import { renderTable } from '../../terminal/table.ts'
import { type CommandContext, say, writeJson } from '../command-context.ts'
import { NodeHttp } from '../node-http.ts'
import type { GlobalOptions } from '../options.ts'
import { renderExamples } from '../output/examples.ts'
import { untilCaughtUp } from './until-caught-up.ts'

const LEADER_TIMEOUT_MS = 15_000
const POLL_INTERVAL_MS = 50

export async function showNodes(
  context: CommandContext,
  nodes: readonly NodeAddress[],
  readyMs: number,
  options: GlobalOptions,
): Promise<void> {
  const leader = await waitForLeader(context, nodes)
  await untilCaughtUp(context, nodes)
  if (options.json) {
    await writeJson(context, { event: 'ready', nodes, leader: leader?.leader_id ?? null })
  }
  const { stderr } = context.styles
  const columns = (['NODE', 'HTTP', 'PEERS AND CLIENTS', ''] as const).map(
    (title) => ({ title, align: 'left' }) as const,
  )
  const rows = nodes.map(({ node, http, peer }) => [
    { text: String(node) },
    { text: `http://${http}` },
    { text: peer },
    { text: node === leader?.leader_id ? 'leader' : '', tone: 'good' as const },
  ])
  const table = renderTable(columns, rows, stderr)
  context.shell.stderr.write(`${table.replaceAll(/^/gm, '  ').trimEnd()}\n\n`)
  const agreed =
    leader === undefined ? stderr('warn', 'no leader yet: see dure status') : `term ${leader.term}`
  say(context, `${stderr('good', 'ready')}     in ${formatDuration(readyMs)}, ${agreed}`)
}

export async function showDashboard(
  context: CommandContext,
  url: string,
  { json }: GlobalOptions,
): Promise<void> {
  if (json) await writeJson(context, { event: 'page', url })
  say(context, `open ${context.styles.stderr('strong', url)}`)
}

/** Returns the `--directory` option that other commands need to find this cluster, or '' for the default directory. */
export const whereOption = ({ directory }: GlobalOptions): string =>
  resolve(directory) === resolve('./data/local') ? '' : ` --directory ${directory}`

async function waitForLeader({ shell }: CommandContext, nodes: readonly NodeAddress[]) {
  const deadlineMs = performance.now() + LEADER_TIMEOUT_MS
  while (performance.now() < deadlineMs && !shell.interrupted.aborted) {
    for (const { node, http } of nodes) {
      const status = await new NodeHttp(node, http, 1_000).status().catch(() => undefined)
      if (status !== undefined && status.leader_id !== null) return status
    }
    await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS))
  }
  return undefined
}

export function showWhatNext(
  context: CommandContext,
  nodes: readonly NodeAddress[],
  own: { readonly import?: string },
  options: GlobalOptions,
): void {
  const { stderr } = context.styles
  const dure = (text: string) => `npx dure ${text}${whereOption(options)}`
  const keyspace = options.keyspace === 'default' ? '' : ` --keyspace ${options.keyspace}`
  // After membership changes, node ids do not necessarily run from 1.
  const numbers = nodes.map(({ node }) => node)
  const minority = numbers.slice(0, Math.ceil(numbers.length / 2) - 1)
  const majority = numbers.slice(minority.length)
  const [first, last] = [nodes[0]!, numbers.at(-1)!]
  const canCut = minority.length > 0
  const examples = [
    [dure('status'), 'show the role and lag of each node'],
    ...(own.import === undefined
      ? []
      : ([[dure(`list --limit 20${keyspace}`), 'list imported keys']] as const)),
    ...(canCut
      ? ([
          [dure(`partition --split "${minority}|${majority}"`), 'partition the network'],
          [dure(`put city:seoul '{"population":9602000}'`), 'the majority accepts writes'],
          [dure(`get city:seoul --node ${first.node}`), 'the minority fails instead of returning stale data'],
          [dure('heal'), 'remove the partition'],
          [dure(`kill ${last}`), `crash a node; dure start ${last} restarts it`],
        ] as const)
      : ([[dure(`put city:seoul '{"population":9602000}'`), 'set a key']] as const)),
    [
      // Use the cluster's actual ports, which may differ from those in the options.
      `curl ${first.http.replace('127.0.0.1', 'localhost')}/status`,
      `the status of node ${first.node} over HTTP`,
    ],
  ] as const
  say(context, `\n${stderr('strong', 'Try in a second terminal')}\n`)
  for (const line of renderExamples(examples).split('\n')) say(context, quietMeaning(line, stderr))
  say(
    context,
    `\n${stderr('quiet', 'Ctrl-C stops the cluster. Its nodes accept fault injection (--allow-faults): not for production.')}`,
  )
}

/** Dims the explanation in an example line: the text after the last double space. */
function quietMeaning(line: string, style: (tone: 'quiet', text: string) => string): string {
  const at = line.lastIndexOf('  ')
  return at <= 2 ? line : `${line.slice(0, at)}  ${style('quiet', line.slice(at + 2))}`
}

export function announce(context: CommandContext, options: GlobalOptions, event: SupervisorEvent): void {
  if (options.json) return void writeJson(context, event)
  const { stderr } = context.styles
  const time = stderr('quiet', new Date().toTimeString().slice(0, 8))
  const line = {
    ready: () => stderr('good', 'started'),
    killed: () => stderr('bad', 'killed'),
    paused: () => stderr('warn', 'paused'),
    resumed: () => stderr('good', 'resumed'),
    removed: () => stderr('warn', 'removed'),
    died: () => `${stderr('bad', 'died')} (${printable(describeExit(event))})`,
  }[event.event]()
  say(context, `${time}  node ${event.node}  ${line}`)
  if (event.event === 'died') say(context, `          start it again with: dure start ${event.node}`)
}

const describeExit = (event: SupervisorEvent): string =>
  event.event === 'died'
    ? [event.ending, ...(event.reason === undefined ? [] : [event.reason])].join(': ')
    : ''
