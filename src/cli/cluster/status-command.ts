import type { Command } from 'commander'
import { errorText } from '../../blocks/core/error-text.ts'
import { accessOf } from '../../cluster/wire/keyspace-access.ts'
import { keyspacesOf } from '../../cluster/wire/node-status.ts'
import { DureError } from '../../foundation/errors.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { printable } from '../../terminal/style.ts'
import { type Cell, renderTable } from '../../terminal/table.ts'
import { type CommandContext, say, withOperatorStore, writeData, writeJson } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import { type GlobalOptions, localCluster, storeElsewhere } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { accessColumns, accessRows } from './access-table.ts'
import { backgroundColumns, backgroundRows } from './background-table.ts'
import {
  clusterStatus,
  learnersOf,
  type NodeOverview,
  neededLagging,
  observeNodes,
  overviewColumns,
  overviewNotices,
  overviewRow,
  overviewSummary,
  partitionsWithoutLeader,
} from './overview.ts'
import { observeRemoteNodes, remoteNotices, remoteSummary, servingLeader } from './remote-overview.ts'
import { untilReportsAgree } from './until-reports-agree.ts'

type StatusOptions = GlobalOptions & { readonly strict?: boolean }

export function addStatusCommand(program: Command, context: CommandContext): void {
  withExamples(program.command('status'), [
    ['dure status', 'the local cluster; exit code 3 if a keyspace is unavailable'],
    ['dure status --json', 'the full status of each node'],
    ['dure status --connect db1:7001 --certificates ./certificates', 'a remote cluster'],
    ['dure status --etcd 127.0.0.1:2379', 'the space that etcd has used; exit code 3 if it is full'],
  ])
    .description('show each node, what works during an outage, and warnings')
    .option('--strict', 'exit with code 1 if a keyspace is under-replicated, or a node is catching up')
    .action(async (_own, command) => {
      const options: StatusOptions = command.optsWithGlobals()
      const elsewhere = storeElsewhere(options)
      // Imported lazily, so that the help does not load the engine.
      if (elsewhere === '--etcd') return (await import('./etcd-status.ts')).etcdStatus(context, options)
      if (elsewhere !== undefined && elsewhere !== '--connect') {
        const advice = `use --connect or --directory instead of ${elsewhere}`
        throw new DureError('invalid', `status shows the nodes of a Dure cluster: ${advice}`)
      }
      return options.connect === undefined ? localStatus(context, options) : remoteStatus(context, options)
    })
}

/** The timeout for a node's status. It is short, because a healthy node responds immediately. */
const STATUS_TIMEOUT_MS = 1_000

const observe = <Nodes extends readonly NodeOverview[]>(
  { strict }: StatusOptions,
  once: () => Promise<Nodes>,
): Promise<Nodes> => (strict ? untilReportsAgree(once) : once())

async function localStatus(context: CommandContext, options: StatusOptions): Promise<void> {
  const { directory, nodes } = localCluster(options, 'status')
  const found = await observe(options, () =>
    observeNodes(directory, nodes, Math.min(options.timeoutMs, STATUS_TIMEOUT_MS)),
  )
  const isAnyone = found.some(({ status, process }) => status !== null || process !== 'unknown')
  if (!isAnyone) {
    const advice = 'start it with `npm start` or `dure up`'
    throw new DureError('unavailable', `no node of the cluster in ${options.directory} answers: ${advice}`)
  }
  context.exitCode = statusExitCode(found, options)
  if (options.json) return writeJson(context, { nodes: found })
  await writeTable(context, found)
  sayKeyspaceTables(context, found)
  sayBelowTable(context, [
    ...overviewNotices(found),
    ...(await checkSchedules(context, options)),
    { text: overviewSummary(found), tone: 'quiet' },
  ])
}

async function remoteStatus(context: CommandContext, options: StatusOptions): Promise<void> {
  const found = await observe(options, () => observeRemoteNodes(context, options))
  context.exitCode = statusExitCode(found, options)
  if (options.json) return writeJson(context, { nodes: found })
  await writeTable(context, found)
  sayKeyspaceTables(context, found)
  sayBelowTable(context, [
    ...remoteNotices(found),
    ...overviewNotices(found),
    ...(await checkSchedules(context, options)),
    remoteSummary(found),
  ])
}

/** Reports missed and failed schedules, unless the cluster is unavailable, which the other lines explain. */
async function checkSchedules(context: CommandContext, options: StatusOptions): Promise<Cell[]> {
  if (context.exitCode === exitCodes.unavailable) return []
  const timeoutMs = Math.min(options.timeoutMs, STATUS_TIMEOUT_MS)
  // Imported lazily, so that the help does not load the blocks.
  const { scheduleNotices } = await import('./schedule-notices.ts')
  try {
    return await withOperatorStore(context, { ...options, timeoutMs }, 'status', (store) =>
      scheduleNotices({ store, runtime: nodeTime }, { consistency: 'eventual', timeoutMs }),
    )
  } catch (error) {
    return [{ text: `the schedules were not checked: ${errorText(error)}`, tone: 'quiet' }]
  }
}

export function statusExitCode(
  nodes: readonly NodeOverview[],
  { strict }: Pick<StatusOptions, 'strict'>,
): number {
  const status = clusterStatus(nodes)
  const keyspaces = status === undefined ? [] : keyspacesOf(status)
  const lacksLeader = servingLeader(nodes) === undefined || partitionsWithoutLeader(nodes).length > 0
  if (lacksLeader || keyspaces.some(({ state }) => state === 'unavailable')) return exitCodes.unavailable
  // A replica may know that it is catching up before the leader does.
  const isWeakened = keyspaces.some(({ warning }) => warning !== null) || neededLagging(nodes).length > 0
  return strict && isWeakened ? exitCodes.no : exitCodes.fine
}

/** Writes the table of nodes. The columns for the address and the zone appear only if some node has one. */
function writeTable(
  context: CommandContext,
  nodes: readonly (NodeOverview & { readonly address?: string })[],
): Promise<void> {
  const zones = new Map(clusterStatus(nodes)?.members.map(({ node_id, zone }) => [node_id, zone]))
  const extra = [
    { title: 'ADDRESS', align: 'left' as const, values: nodes.map(({ address }) => address) },
    { title: 'ZONE', align: 'left' as const, values: nodes.map(({ node }) => zones.get(node)) },
  ].filter(({ values }) => values.some(Boolean))
  const learners = learnersOf(nodes)
  const rows = nodes.map((node, i) =>
    overviewRow(node, learners).toSpliced(
      1,
      0,
      ...extra.map(({ values }) => ({ text: printable(values[i] ?? '–') })),
    ),
  )
  return writeData(
    context,
    renderTable(overviewColumns.toSpliced(1, 0, ...extra), rows, context.styles.stdout),
  )
}

/** They go to stderr like the notices, because scripts read the table of nodes from stdout. */
function sayKeyspaceTables(context: CommandContext, nodes: readonly NodeOverview[]): void {
  const statuses = nodes.flatMap(({ status }) => status ?? [])
  const tables = [
    { columns: backgroundColumns, rows: backgroundRows(statuses) },
    { columns: accessColumns, rows: accessRows(accessOf(statuses)) },
  ]
  for (const { columns, rows } of tables)
    if (rows.length > 0) say(context, `\n${renderTable(columns, rows, context.styles.stderr).trimEnd()}`)
}

function sayBelowTable(context: CommandContext, lines: readonly Cell[]): void {
  say(context, '')
  for (const { text, tone = 'plain' } of lines) say(context, context.styles.stderr(tone, printable(text)))
}
