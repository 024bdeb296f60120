import type { Command } from 'commander'
import type { NodeStatus } from '../../cluster/wire/node-status.ts'
import { DureError } from '../../foundation/errors.ts'
import type { NodeFetch } from '../../runtime/node/network/fetch-from-node.ts'
import { formatDuration } from '../../terminal/format.ts'
import { type CommandContext, say, writeJson } from '../command-context.ts'
import { NodeHttp, nodeFetchOf } from '../node-http.ts'
import { type GlobalOptions, type LocalCluster, localCluster } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { blockedBySplit, parseSplit } from '../parse/split.ts'

export function addPartitionCommands(program: Command, context: CommandContext): void {
  withExamples(program.command('partition'), [
    ['dure partition --split "1,2|3,4,5"', '3, 4 and 5 keep a majority'],
    ['dure partition --split "1|2,3,4,5"', 'isolate node 1'],
  ])
    .description('partition the network between groups of nodes')
    .requiredOption('--split <groups>', 'groups separated by bars, and their nodes by commas: "1,2|3,4,5"')
    .action((own, command) => partition(context, own.split, command.optsWithGlobals()))

  withExamples(program.command('heal'), [['dure heal', '']])
    .description('remove all network partitions')
    .action((_own, command) => heal(context, command.optsWithGlobals()))
}

/**
 * How long to wait for the expected leader after the network is partitioned or healed. It allows for one or two
 * elections.
 */
const SETTLE_TIMEOUT_MS = 3_000
const POLL_INTERVAL_MS = 50

interface FaultyCluster extends LocalCluster {
  /** Signs in to nodes that have certificates. */
  readonly fetch?: NodeFetch
}

async function partition(context: CommandContext, split: string, options: GlobalOptions): Promise<void> {
  const cluster = { ...localCluster(options, 'partition'), fetch: nodeFetchOf(context, options) }
  const nodes = cluster.nodes.map(({ node }) => node)
  const groups = parseSplit(split, nodes)
  const beganMs = performance.now()
  const { majority, settled } = await cutNetwork(context, cluster, groups, options)
  const leader = settled.statuses.find(
    ({ state, node_id }) => state === 'leader' && majority.includes(node_id),
  )
  const tookMs = performance.now() - beganMs
  if (options.json) {
    return writeJson(context, {
      groups,
      leader: leader?.node_id ?? null,
      term: leader?.term ?? null,
      settled: settled.isSettled,
    })
  }
  const { stderr } = context.styles
  const width = Math.max(...groups.map((group) => group.join(', ').length))
  for (const group of groups) {
    const name = group.join(', ').padEnd(width)
    if (group !== majority)
      say(
        context,
        `  ${name}  ${stderr('warn', 'minority')}  has no leader: it serves only requests that need no leader`,
      )
    else if (leader === undefined)
      say(context, `  ${name}  ${stderr('warn', 'majority')}  has not elected a leader yet`)
    else {
      const result = `node ${leader.node_id} leads in term ${leader.term}, after ${formatDuration(tookMs)}`
      say(context, `  ${name}  ${stderr('good', 'majority')}  ${result}`)
    }
  }
}

async function heal(context: CommandContext, options: GlobalOptions): Promise<void> {
  const cluster = { ...localCluster(options, 'heal'), fetch: nodeFetchOf(context, options) }
  const beganMs = performance.now()
  const { statuses, isSettled } = await healNetwork(context, cluster, options)
  const leader = isSettled ? statuses[0] : undefined
  if (options.json)
    return writeJson(context, {
      leader: leader?.leader_id ?? null,
      term: leader?.term ?? null,
      settled: isSettled,
    })
  const { stderr } = context.styles
  const tookMs = performance.now() - beganMs
  const result =
    leader === undefined
      ? stderr('warn', 'the nodes have not agreed on a leader yet: check with dure status')
      : `node ${leader.leader_id} leads in term ${leader.term}, after ${formatDuration(tookMs)}`
  say(context, `${stderr('good', 'healed')}  ${result}`)
}

/** Partitions the network. Returns once only the majority has a leader, or after a timeout. */
export async function cutNetwork(
  context: CommandContext,
  cluster: FaultyCluster,
  groups: readonly (readonly number[])[],
  options: GlobalOptions,
) {
  const nodes = cluster.nodes.map(({ node }) => node)
  const blocked = blockedBySplit(groups)
  const unheard = 'the other nodes enforce the partition'
  await onEveryNode(context, cluster, options, unheard, (http) => http.block(blocked.get(http.node)!))

  const majority = groups.find((group) => group.length > nodes.length / 2) ?? []
  const rest = nodes.filter((node) => !majority.includes(node))
  const settled = await settle(context, cluster, (statuses) => {
    const leader = statuses.find(({ state, node_id }) => state === 'leader' && majority.includes(node_id))
    const others = statuses.filter(({ node_id }) => rest.includes(node_id))
    return (leader !== undefined || majority.length === 0) && others.every(({ state }) => state !== 'leader')
  })
  return { majority, settled }
}

/** Heals all network partitions. Returns once all nodes agree on a leader, or after a timeout. */
export async function healNetwork(context: CommandContext, cluster: FaultyCluster, options: GlobalOptions) {
  const unheard = 'heal again once it is running, because it may still block traffic'
  await onEveryNode(context, cluster, options, unheard, (http) => http.clearFaults())
  const agree = (statuses: readonly NodeStatus[]) => {
    const leaders = new Set(statuses.map(({ leader_id }) => leader_id))
    return leaders.size === 1 && !leaders.has(null)
  }
  return settle(context, cluster, agree)
}

/**
 * Sends a request to every node, and only warns about nodes that are dead or paused. A network partition works without
 * them, because it is enough that one end of a connection blocks the traffic. Throws if every node fails.
 */
async function onEveryNode(
  context: CommandContext,
  { nodes, fetch }: FaultyCluster,
  { timeoutMs }: GlobalOptions,
  unheard: string,
  run: (http: NodeHttp) => Promise<void>,
): Promise<void> {
  const results = await Promise.allSettled(
    nodes.map(({ node, http }) => run(new NodeHttp(node, http, Math.min(timeoutMs, 2_000), fetch))),
  )
  const reasons = results.flatMap((result) => (result.status === 'rejected' ? [result.reason as Error] : []))
  if (reasons.length === nodes.length) {
    throw new DureError('unavailable', `no node accepted the request: ${reasons[0]!.message}`, {
      cause: reasons[0],
    })
  }
  for (const { message } of reasons) say(context, context.styles.stderr('warn', `${message}; ${unheard}`))
}

/** Polls the responding nodes until `isSettled` holds, or until the timeout. */
async function settle(
  { shell }: CommandContext,
  { nodes, fetch }: FaultyCluster,
  isSettled: (statuses: readonly NodeStatus[]) => boolean,
): Promise<{ statuses: NodeStatus[]; isSettled: boolean }> {
  const deadlineMs = performance.now() + SETTLE_TIMEOUT_MS
  for (;;) {
    const responses = await Promise.all(
      nodes.map(({ node, http }) => new NodeHttp(node, http, 500, fetch).status().catch(() => undefined)),
    )
    const statuses = responses.filter((status) => status !== undefined)
    if (isSettled(statuses)) return { statuses, isSettled: true }
    if (performance.now() >= deadlineMs || shell.interrupted.aborted) return { statuses, isSettled: false }
    await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS))
  }
}
