import { resolve } from 'node:path'
import { Argument, type Command } from 'commander'
import { addressOf, NODE_NUMBER_MAX } from '../../cluster/local/layout.ts'
import { askSupervisor } from '../../cluster/supervisor/control-client.ts'
import type { MemberStatus, NodeStatus } from '../../cluster/wire/node-status.ts'
import { throwAfterChange } from '../../foundation/after-change.ts'
import { DureError } from '../../foundation/errors.ts'
import { formatCount } from '../../foundation/text/counted.ts'
import { shellQuote } from '../../foundation/text/shell-quote.ts'
import type { Removal } from '../../ports/cluster/node-removal.ts'
import { type Cell, renderTable } from '../../terminal/table.ts'
import { requireFreePorts } from '../cluster/free-ports.ts'
import { type CommandContext, say, writeData, writeJson } from '../command-context.ts'
import { addDrainCommand } from '../keyspace/move-commands.ts'
import { type GlobalOptions, localCluster } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { wholeNumber } from '../parse/arguments.ts'
import { sayRemoval, whileCopying } from '../removal.ts'
import { withMembers } from '../with-members.ts'
import { replaceMember } from './replace-member.ts'

interface AddOptions {
  readonly peerAddress?: string
  readonly httpAddress?: string
}

interface ChangeOptions {
  /** Whether to wait beyond the timeout while the node's data is being copied. */
  readonly isPatient: boolean
  readonly force?: boolean
}

/**
 * Parses a node id, from 1 to 65,535. A local cluster allows fewer ids, because it derives each node's ports from its
 * id.
 */
const memberNumber = wholeNumber(1, 65_535)

export function addMemberCommand(program: Command, context: CommandContext): void {
  const member = withExamples(program.command('member'), [
    ['dure member list', ''],
    ['dure member add 6', 'add a learner, which replicates but does not vote'],
    ['dure member promote 6', 'make it a voter once it has caught up'],
    ['dure member drain 2', 'move its partitions and keyspaces to other nodes'],
    ['dure member remove 2', 'remove a node permanently, even the leader'],
    ['dure member replace 3 6', 'add 6, promote it, remove 3'],
    ['dure member maintenance on', 'suspend self-healing during planned downtime'],
    [
      'dure member add 6 --connect db1:7001 --peer-address db6:7006',
      'remote cluster: prints the start command',
    ],
  ]).description('add, promote, drain and remove cluster members')

  member
    .command('list')
    .description('list the members with their roles and addresses')
    .action((_own, command) => list(context, command.optsWithGlobals()))
  member
    .command('add')
    .argument('<node>', '', memberNumber)
    .description('add a new node as a learner, and start it')
    .option('--peer-address <host:port>', 'with --connect: its address for peers and clients')
    .option('--http-address <host:port>', 'with --connect: its HTTP address')
    .action((node, own, command) => add(context, node, own, command.optsWithGlobals()))
  member
    .command('promote')
    .argument('<node>', '', memberNumber)
    .description('wait until a learner has caught up, and make it a voter')
    .option('--force', 'proceed even if too few voters respond')
    .action((node, { force }, command) =>
      promote(context, node, { force, isPatient: isPatient(command) }, command.optsWithGlobals()),
    )
  addDrainCommand(member, context)
  member
    .command('remove')
    .argument('<node>', '', memberNumber)
    .description("hand over a node's data, remove the node permanently, and stop it")
    .option('--force', 'proceed even if too few of the remaining nodes respond, or data could be lost')
    .action(async (node, { force }, command) => {
      await remove(context, node, { force, isPatient: isPatient(command) }, command.optsWithGlobals())
    })
  member
    .command('replace')
    .argument('<dead>', '', memberNumber)
    .argument('<new>', '', memberNumber)
    .description('replace a permanently lost node: add, promote, remove')
    .option(
      '--force',
      'remove the node even if too few of the remaining nodes respond, or data could be lost',
    )
    .action((dead, node, { force }, command) =>
      replace(context, dead, node, { force, isPatient: isPatient(command) }, command.optsWithGlobals()),
    )
  member
    .command('maintenance')
    .addArgument(new Argument('<mode>').choices(['on', 'off']))
    .description('suspend self-healing (on), or resume it (off)')
    .action((mode, _own, command) => setMaintenance(context, mode === 'on', command.optsWithGlobals()))
}

/** Whether `--timeout-ms` was omitted. If so, a removal waits without a deadline for the node to hand over its data. */
const isPatient = (command: Command): boolean =>
  command.getOptionValueSourceWithGlobals('timeoutMs') === 'default'

async function list(context: CommandContext, options: GlobalOptions): Promise<void> {
  const status = await withMembers(context, options, 'member list', (members) =>
    members.status<NodeStatus>({ timeoutMs: options.timeoutMs }),
  )
  if (options.json) return writeJson(context, { leader_id: status.leader_id, members: status.members })
  const scheme = options.connect !== undefined && options.certificates !== undefined ? 'https' : 'http'
  const hasZones = status.members.some(({ zone }) => zone)
  const left = ['NODE', 'ROLE', 'STATE', ...(hasZones ? ['ZONE'] : []), 'PEERS AND CLIENTS', 'HTTP'].map(
    (title) => ({ title, align: 'left' }) as const,
  )
  const rows = status.members.map((member) => [
    { text: String(member.node_id) },
    { text: member.role, tone: member.role === 'voter' ? ('plain' as const) : ('warn' as const) },
    stateCell(member, status),
    ...(hasZones ? [{ text: member.zone ?? '–' }] : []),
    { text: member.peer_address },
    { text: member.http_address === '' ? '–' : `${scheme}://${member.http_address}` },
    { text: member.match_index === null ? '–' : formatCount(member.match_index) },
  ])
  await writeData(
    context,
    renderTable([...left, { title: 'MATCH INDEX', align: 'right' }], rows, context.styles.stdout),
  )
}

function stateCell({ node_id, down, dead }: MemberStatus, { leader_id, unreachable }: NodeStatus): Cell {
  if (node_id === leader_id) return { text: 'leads', tone: 'good' }
  if (down || unreachable.includes(node_id)) return { text: dead ? 'dead' : 'down', tone: 'bad' }
  return dead ? { text: 'returning', tone: 'warn' } : { text: 'up' }
}

async function setMaintenance(context: CommandContext, isOn: boolean, options: GlobalOptions): Promise<void> {
  await withMembers(context, options, 'member maintenance', (members) =>
    members.setMaintenance(isOn, { timeoutMs: options.timeoutMs }),
  )
  if (options.json) return writeJson(context, { enabled: isOn })
  const { stderr } = context.styles
  if (!isOn)
    return say(
      context,
      `maintenance mode ${stderr('good', 'is off')}: the replicas of dead nodes are rebuilt`,
    )
  say(context, `maintenance mode ${stderr('warn', 'is on')}: no node is declared dead, and no rebuild starts`)
  say(context, stderr('quiet', 'to end it: dure member maintenance off'))
}

async function add(
  context: CommandContext,
  node: number,
  own: AddOptions,
  options: GlobalOptions,
): Promise<void> {
  if (options.connect !== undefined) return addElsewhere(context, node, own, options)
  if (own.peerAddress !== undefined || own.httpAddress !== undefined) {
    throw new DureError(
      'invalid',
      '--peer-address and --http-address are for a cluster that --connect names: a local one has ports for each node',
    )
  }
  const { directory, layout, nodes } = localCluster(options, 'member add')
  requireLocalNumber(node)
  const { peer, http } = addressOf(layout, node)
  // Skip the port check for a known node: if the command is being repeated, the node may already be listening.
  if (!nodes.some((known) => known.node === node)) await requireFreePorts([{ node, peer, http }])
  const status = await withMembers(context, options, 'member add', async (members) => {
    await members.add({ node, peerAddress: peer, httpAddress: http }, { timeoutMs: options.timeoutMs })
    return members.status<NodeStatus>({ timeoutMs: options.timeoutMs }).catch(explainNotStarted(node))
  })
  await askSupervisor(directory, { command: 'add', node }).catch(explainNotStarted(node))
  // Adding an existing member is not an error, so the node may already be a voter.
  const role = status.members.find(({ node_id }) => node_id === node)?.role ?? 'learner'
  const { stderr } = context.styles
  if (options.json) return writeJson(context, { node, role, peer_address: peer, http_address: http })
  say(context, `node ${node} ${stderr('good', `is a ${role}`)}, and runs at http://${http}`)
  if (role === 'learner') say(context, stderr('quiet', `to make it a voter: dure member promote ${node}`))
}

const explainNotStarted = (node: number) =>
  throwAfterChange(
    (reason) => `node ${node} was added as a member, but is not started: ${reason}. Repeat the command`,
  )

/** Adds a member to a remote cluster, and prints the command with which the operator starts it. */
async function addElsewhere(
  context: CommandContext,
  node: number,
  { peerAddress, httpAddress }: AddOptions,
  options: GlobalOptions,
): Promise<void> {
  if (peerAddress === undefined) {
    throw new DureError(
      'invalid',
      `adding node ${node} to a remote cluster needs its address: give --peer-address host:port`,
    )
  }
  const status = await withMembers(context, options, 'member add', async (members) => {
    const http = httpAddress === undefined ? {} : { httpAddress }
    await members.add({ node, peerAddress, ...http }, { timeoutMs: options.timeoutMs })
    return members.status<NodeStatus>({ timeoutMs: options.timeoutMs }).catch(explainNotStarted(node))
  })
  const others = status.members.filter(({ node_id, peer_address }) => node_id !== node && peer_address !== '')
  const members = [
    ...others.map(({ node_id, peer_address }) => `${node_id}=${peer_address}`),
    `${node}=${peerAddress}`,
  ]
  const args = [
    '--node-id',
    String(node),
    '--cluster-id',
    status.cluster_id,
    '--directory',
    `./data/node-${node}`,
    '--members',
    members.join(','),
    '--http',
    httpAddress ?? '127.0.0.1:8080',
    '--join',
  ]
  if (options.json)
    return writeJson(context, { node, role: 'learner', peer_address: peerAddress, arguments: args })
  const { stderr } = context.styles
  say(context, `node ${node} ${stderr('good', 'is a learner')}. Start it on its machine:\n`)
  await writeData(context, `npx dure node ${args.join(' ')}\n`)
  say(context, `\n${stderr('quiet', `to make it a voter: dure member promote ${node} --connect …`)}`)
}

async function promote(
  context: CommandContext,
  node: number,
  { force = false, isPatient }: ChangeOptions,
  options: GlobalOptions,
): Promise<void> {
  await withMembers(context, options, 'member promote', (members) => {
    const attempt = () => members.promote(node, { timeoutMs: options.timeoutMs, force })
    return isPatient ? whileCopying(context, node, 'catch-up', attempt) : attempt()
  })
  if (options.json) return writeJson(context, { node, role: 'voter' })
  say(context, `node ${node} ${context.styles.stderr('good', 'is a voter')}`)
}

async function remove(
  context: CommandContext,
  node: number,
  { force = false, isPatient }: ChangeOptions,
  options: GlobalOptions,
): Promise<Removal> {
  const removal = await withMembers(context, options, 'member remove', (members) => {
    const attempt = () => members.remove(node, { timeoutMs: options.timeoutMs, force })
    return isPatient ? whileCopying(context, node, 'handover', attempt) : attempt()
  })
  if (options.connect === undefined) {
    const { directory } = localCluster(options, 'member remove')
    await askSupervisor(directory, { command: 'remove', node })
  }
  if (options.json) {
    await writeJson(context, { node, role: null, ...removal })
    return removal
  }
  const { stderr } = context.styles
  say(context, `node ${node} ${stderr('warn', 'is removed')}; its id cannot be reused`)
  if (options.connect !== undefined)
    say(
      context,
      stderr('quiet', 'its process exits once it learns of the removal; then its data can be deleted'),
    )
  sayRemoval(context, node, removal)
  return removal
}

async function replace(
  context: CommandContext,
  dead: number,
  node: number,
  { force = false, isPatient }: ChangeOptions,
  options: GlobalOptions,
): Promise<void> {
  if (dead === node) {
    throw new DureError(
      'invalid',
      `cannot replace node ${dead} with itself, because node ids are never reused: choose a new id`,
    )
  }
  if (options.connect !== undefined) {
    throw new DureError(
      'invalid',
      'replace starts the new node, so it works only on a local cluster: for a remote one use member add, promote and remove',
    )
  }
  const { directory } = localCluster(options, 'member replace')
  const quiet: GlobalOptions = { ...options, json: false }
  let removal: Removal | undefined
  await replaceMember(
    { dead, node, where: whereOptions(options), force },
    {
      knownNodes: () => knownNodes(context, directory, options),
      isUsedUp: (number) => isUsedUp(context, number, options),
      add: () => add(context, node, {}, quiet),
      promote: () => promote(context, node, { isPatient }, quiet),
      remove: async () => {
        removal = await remove(context, dead, { force, isPatient }, quiet)
      },
    },
  )
  if (options.json) await writeJson(context, { node, role: 'voter', replaced: dead, ...removal })
}

/**
 * Returns the ids of the cluster's members and of the supervisor's node processes. The member list alone is not enough,
 * because the node that serves it may not know the newest members yet.
 */
async function knownNodes(
  context: CommandContext,
  directory: string,
  options: GlobalOptions,
): Promise<readonly number[]> {
  const processes = await askSupervisor(directory, { command: 'nodes' })
  const { members } = await withMembers(context, options, 'member replace', (client) =>
    client.status<NodeStatus>({ timeoutMs: options.timeoutMs }),
  )
  const nodes = [...members.map(({ node_id }) => node_id), ...processes.map(({ node }) => node)]
  return [...new Set(nodes)].toSorted((a, b) => a - b)
}

/**
 * Whether `node` is the id of a member that was removed earlier. It must not be a current member, because the check
 * sends a removal request. That request is a successful no-op for a removed id, and fails for an id that never existed.
 */
function isUsedUp(context: CommandContext, node: number, options: GlobalOptions): Promise<boolean> {
  return withMembers(context, options, 'member replace', (members) =>
    members.remove(node, { timeoutMs: options.timeoutMs }).then(
      () => true,
      (error: unknown) => {
        if (error instanceof DureError && error.code === 'invalid') return false
        throw error
      },
    ),
  )
}

/** The options with which a suggested command selects the same cluster. */
function whereOptions({ directory, basePort }: GlobalOptions): string {
  const isUsual = resolve(directory) === resolve('./data/local')
  return [
    ...(isUsual ? [] : [` --directory ${shellQuote(directory)}`]),
    ...(basePort === undefined ? [] : [` --base-port ${basePort}`]),
  ].join('')
}

function requireLocalNumber(node: number): void {
  if (node <= NODE_NUMBER_MAX) return
  throw new DureError(
    'invalid',
    `invalid node ${node}: the nodes of a local cluster have ids from 1 to ${NODE_NUMBER_MAX}`,
  )
}
