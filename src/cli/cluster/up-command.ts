import { extname, join, relative, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Command } from 'commander'
import {
  type ClusterFile,
  newClusterId,
  readClusterFile,
  writeClusterFile,
} from '../../cluster/local/cluster-file.ts'
import { requireClusterDirectory } from '../../cluster/local/directory-use.ts'
import {
  addressesOf,
  addressOf,
  layoutOf,
  membersOf,
  NODES_MAX,
  type NodeAddress,
} from '../../cluster/local/layout.ts'
import {
  DEAD_AFTER_MS_MIN,
  ELECTION_TIMEOUT_ADVICE,
  isElectionTimeout,
} from '../../cluster/node/options/node-options.ts'
import { LOCAL_CLUSTER_ENTRIES } from '../../cluster/storage/identity/directory-kinds.ts'
import { Supervisor } from '../../cluster/supervisor/supervisor.ts'
import type { RunningDashboard } from '../../dashboard/api/serve-on-loopback.ts'
import { DureError } from '../../foundation/errors.ts'
import { checkResourceName } from '../../foundation/resource-name.ts'
import { isZoneName, roundRobinZone, ZONE_NAME_ADVICE } from '../../protocols/placement/zones.ts'
import { DirectoryLock } from '../../runtime/node/disk/directory-lock.ts'
import { closeToOthers } from '../../runtime/node/platform/private-files.ts'
import { parseKeyTemplate } from '../../transfer/import/key-template.ts'
import { requireProgram } from '../child-process/child-launcher.ts'
import { type CommandContext, say } from '../command-context.ts'
import { createAccess, withToken } from '../dashboard/dashboard-access.ts'
import { serveDashboard } from '../dashboard/serve-dashboard.ts'
import { IMPORT_CONCURRENCY } from '../import/import-command.ts'
import { runImport, wasImported } from '../import/run-import.ts'
import { kafkaOptions } from '../kafka-options.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { secretUrl, wholeNumber } from '../parse/arguments.ts'
import { duration } from '../parse/time-to-live.ts'
import { startWithFirstUser } from '../user/first-user.ts'
import { requireFreePorts } from './free-ports.ts'
import { announce, showDashboard, showNodes, showWhatNext, whereOption } from './up-output.ts'
import { type RunningProgram, startBesideCluster } from './up-program.ts'

interface UpOptions {
  readonly nodes?: number
  readonly zones?: readonly string[]
  readonly deadAfter?: number
  readonly electionTimeout?: number
  readonly import?: string
  readonly key?: string
  readonly firstUser?: string
  readonly otlpPort: number
  readonly tracesTo?: string
  readonly tracesShare?: string
  readonly webhook?: string
  readonly readOnly?: boolean
  /** The program to run beside the cluster, and its arguments. Empty if there is none. */
  readonly program: readonly string[]
}

const NODES = 5
/** The standard port of OTLP over HTTP. */
const OTLP_PORT = 4_318
/**
 * The dashboard listens on the cluster's base port plus this offset (8090 by default), so that clusters with different
 * base ports get different dashboard ports.
 */
const DASHBOARD_AFTER_BASE_PORT = 10

export function addUpCommand(program: Command, context: CommandContext): void {
  withExamples(program.command('up'), [
    ['dure up', 'five nodes in ./data/local'],
    ['dure up --nodes 3 --directory ./data/three --base-port 9000', 'a second cluster'],
    ['dure up --import places.json --key "{id}"', 'start and import a file'],
    ['dure up -- node app.js', 'also run a program'],
  ])
    .description('run a local cluster until Ctrl-C')
    .argument('[program...]', 'a program to run once the cluster is ready; it gets DURE_CONNECT')
    .option(
      '--nodes <number>',
      `number of nodes in a new cluster (default: ${NODES})`,
      wholeNumber(1, NODES_MAX),
    )
    .option('--zones <names>', 'assign these zones to the nodes in turn, such as a,b,c', (text) =>
      text.split(','),
    )
    .option(
      '--dead-after <time>',
      'rebuild the replicas of a node that has been down for this long (default: 5m)',
      duration,
    )
    .option(
      '--election-timeout <time>',
      'silence of the leader before an election; raise it on a busy machine (default: 400ms)',
      duration,
    )
    .option('--import <file>', 'import this JSON file once (needs --key)')
    .option('--key <template>', 'key template for --import; {field} is replaced by the value of that field')
    .option('--first-user <name>', 'add an administrator once, and print its token')
    .option(
      '--otlp-port <number>',
      'port that receives OpenTelemetry traces; 0 disables it',
      wholeNumber(0, 65_535),
      OTLP_PORT,
    )
    .option(
      '--traces-to <url>',
      'export traces to an OpenTelemetry collector or Zipkin; a URL, or env:NAME',
      secretUrl(context),
    )
    .option(
      '--traces-share <number>',
      'sampling rate for traces that are neither failed nor slow (default: 0.05)',
    )
    .option(
      '--webhook <url>',
      'URL, or env:NAME, that receives alerts: lost majority, diverged replicas, dead letters',
      secretUrl(context),
    )
    .option('--read-only', "refuse every change on the dashboard's port; the nodes still accept changes")
    .action((words, own, command) => up(context, { ...own, program: words }, command.optsWithGlobals()))
}

async function up(context: CommandContext, own: UpOptions, options: GlobalOptions): Promise<void> {
  checkOptions(own)
  if (own.program[0] !== undefined) requireProgram(own.program[0])
  const directory = resolve(options.directory)
  requireClusterDirectory(options.directory)
  const lock = await lockDirectory(directory)
  try {
    const file = { ...clusterFile(directory, own, options), ...(own.zones && { zones: own.zones }) }
    closeToOthers(directory, LOCAL_CLUSTER_ENTRIES)
    await run(context, directory, file, own, options)
  } finally {
    lock.release()
  }
}

async function run(
  context: CommandContext,
  directory: string,
  initial: ClusterFile,
  own: UpOptions,
  options: GlobalOptions,
): Promise<void> {
  const { interrupted, killed } = context.shell
  const nodes = addressesOf(initial)
  await requireFreePorts(nodes)
  writeClusterFile(directory, initial)
  const { stderr } = context.styles
  say(
    context,
    `${stderr('strong', 'dure')}  starting ${nodes.length} node${nodes.length > 1 ? 's' : ''} in ${shortPath(directory)}\n`,
  )

  let file = initial
  let dashboard: RunningDashboard | undefined
  const openDashboard = async (): Promise<void> => {
    const port = file.basePort + DASHBOARD_AFTER_BASE_PORT
    try {
      const kafka = options.kafka && kafkaOptions(options.kafka, context.shell.env)
      // The nodes serve every local process anyway, but the dashboard must not lend out a login to Kafka.
      const hasLogin = kafka?.sasl || (kafka?.tls !== false && kafka?.tls?.key)
      const access = hasLogin ? createAccess(context.shell.env) : undefined
      dashboard = await serveDashboard({
        supervisor,
        nodes: () => addressesOf(file),
        port: isPortConflict(file, port) ? 0 : port,
        where: whereOption(options),
        readOnly: own.readOnly,
        kafka,
        tokens: access?.tokens,
      })
      await showDashboard(context, withToken(`http://127.0.0.1:${dashboard.port}`, access?.token), options)
    } catch (error) {
      // Only warn if the dashboard cannot start, because the cluster keeps running without it.
      say(context, stderr('warn', (error as Error).message))
    }
  }
  let isUp = false
  let program: RunningProgram | undefined
  const supervisor = new Supervisor({
    directory,
    nodes: nodes.map(({ node }) => node),
    command: (node) => nodeCommand(directory, file, node, own),
    logPath: (node) => join(directory, `node-${node}.log`),
    onMembers: (members) => {
      file = { ...file, members: [...members] }
      writeClusterFile(directory, file)
      if (dashboard === undefined || !isPortConflict(file, dashboard.port)) return
      void dashboard.close()
      void openDashboard()
    },
    beforeStop: async () => program?.stop(),
    onEvent: (event) => {
      if (event.event === 'ready' && !file.initialized.includes(event.node)) {
        file = { ...file, initialized: [...file.initialized, event.node].toSorted((a, b) => a - b) }
        writeClusterFile(directory, file)
      }
      if (isUp || event.event === 'died') announce(context, options, event)
    },
  })
  killed.addEventListener('abort', () => void supervisor.kill(), { once: true })

  let hasSaidStopping = false
  const sayStopping = (): void => {
    if (hasSaidStopping) return
    hasSaidStopping = true
    // The terminal or the reader of a pipe may be gone. A message that cannot be shown must not abort the shutdown.
    context.shell.stderr.on('error', () => {})
    say(context, `\n${stderr('quiet', 'stopping …')}`)
  }
  // Nodes that are starting finish that first, which can take a while, so Ctrl-C is acknowledged at once.
  interrupted.addEventListener('abort', sayStopping, { once: true })

  const beganMs = performance.now()
  try {
    await supervisor.start()
    isUp = true
    if (interrupted.aborted) return
    await showNodes(context, nodes, performance.now() - beganMs, options)
    await openDashboard()
    const peers = nodes.map(({ peer }) => peer)
    if (own.firstUser !== undefined) await startWithFirstUser(context, own.firstUser, peers, options)
    if (own.import !== undefined) await importOnce(context, nodes, own.import, own.key!, options)
    if (!interrupted.aborted) showWhatNext(context, nodes, own, options)
    const stopping = Promise.race([untilAborted(interrupted), supervisor.stoppedByCommand])
    if (own.program.length > 0 && !interrupted.aborted && !supervisor.isStopping) {
      const cluster = { directory, basePort: file.basePort, nodes, dashboardPort: dashboard?.port }
      program = startBesideCluster(context, own.program, cluster)
      await Promise.race([program.exited, stopping])
    }
    await stopping
  } finally {
    interrupted.removeEventListener('abort', sayStopping)
    if (isUp) sayStopping()
    await program?.stop()
    await dashboard?.close()
    await supervisor.stop()
    if (isUp) say(context, stderr('quiet', 'stopped'))
  }
}

function checkOptions({ import: file, key, firstUser, zones, deadAfter, electionTimeout }: UpOptions): void {
  const refuse = (message: string): never => {
    throw new DureError('invalid', message)
  }
  if (file !== undefined && key === undefined)
    refuse('--import needs --key, for example --key "{country}/{name}"')
  if (file === undefined && key !== undefined) refuse('--key needs --import FILE')
  if (zones?.every(isZoneName) === false)
    refuse(`--zones has an invalid name: ${ZONE_NAME_ADVICE}, as in --zones a,b,c`)
  if (deadAfter !== undefined && deadAfter < DEAD_AFTER_MS_MIN)
    refuse('--dead-after is too short: use at least 1s')
  if (electionTimeout !== undefined && !isElectionTimeout(electionTimeout))
    refuse(`--election-timeout ${ELECTION_TIMEOUT_ADVICE}`)
  if (key !== undefined) parseKeyTemplate(key)
  if (firstUser !== undefined) checkResourceName('user', firstUser)
}

async function lockDirectory(directory: string): Promise<DirectoryLock> {
  const lock = new DirectoryLock()
  try {
    await lock.acquire(directory)
    return lock
  } catch (cause) {
    if ((cause as { reason?: string }).reason !== 'locked') {
      throw new DureError('data-directory', (cause as Error).message, { cause })
    }
    const advice = 'check it with dure status, stop it with dure down, or choose another --directory'
    throw new DureError('data-directory', `a cluster already runs in ${directory}: ${advice}`, { cause })
  }
}

/**
 * Reads `cluster.json`, or creates the contents for a new cluster. An existing cluster keeps its size, but its ports
 * may change.
 */
function clusterFile(directory: string, own: UpOptions, { basePort }: GlobalOptions): ClusterFile {
  const found = readClusterFile(directory)
  if (found === undefined) {
    return {
      format: 1,
      clusterId: newClusterId(),
      ...layoutOf(own.nodes ?? NODES, basePort),
      initialized: [],
    }
  }
  if (own.nodes !== undefined && own.nodes !== found.nodes) {
    const advice = 'omit --nodes, or start another cluster with its own --directory'
    throw new DureError(
      'invalid',
      `asked for ${own.nodes} nodes, but the cluster in ${directory} has ${found.nodes}: ${advice}`,
    )
  }
  return basePort === undefined ? found : { ...found, ...layoutOf(found.nodes, basePort) }
}

function nodeCommand(directory: string, file: ClusterFile, node: number, own: UpOptions) {
  // Founding members initialize the cluster, and nodes added later join it.
  const first = node <= file.nodes ? '--initialize' : '--join'
  const members = [...new Set([...membersOf(file), node])].map((member) => addressOf(file, member))
  const main = fileURLToPath(new URL(`../node/main${extname(import.meta.url)}`, import.meta.url))
  return {
    file: process.execPath,
    // These URLs may hold secrets, which the arguments would show to every user of the machine.
    env: { ...process.env, DURE_TRACES_TO: own.tracesTo, DURE_WEBHOOK: own.webhook },
    args: [
      main,
      '--node-id',
      String(node),
      '--cluster-id',
      file.clusterId,
      '--directory',
      join(directory, `node-${node}`),
      '--members',
      members.map(({ node, peer }) => `${node}=${peer}`).join(','),
      '--http',
      addressOf(file, node).http,
      ...monitoringArguments(own),
      ...(file.zones === undefined ? [] : [`--zone=${roundRobinZone(file.zones, node)}`]),
      ...(own.deadAfter === undefined ? [] : ['--dead-after', `${own.deadAfter}ms`]),
      ...(own.electionTimeout === undefined ? [] : ['--election-timeout', `${own.electionTimeout}ms`]),
      '--allow-faults',
      '--end-with-stdin',
      ...(file.initialized.includes(node) ? [] : [first]),
      // The whole cluster is new, so no node needs to wait for an existing leader.
      ...(file.initialized.length === 0 ? ['--found'] : []),
    ],
  }
}

const monitoringArguments = ({ otlpPort, tracesTo, tracesShare, webhook }: UpOptions): readonly string[] => [
  ...(otlpPort === 0 ? [] : ['--otlp-port', String(otlpPort)]),
  ...(tracesTo === undefined ? [] : ['--traces-to', 'env:DURE_TRACES_TO']),
  ...(tracesShare === undefined ? [] : ['--traces-share', tracesShare]),
  ...(webhook === undefined ? [] : ['--webhook', 'env:DURE_WEBHOOK']),
]

/**
 * Whether `port`, the dashboard's port, lies in the range of the nodes' HTTP ports. That range grows as nodes are
 * replaced, because a node's port is derived from its id and ids are never reused.
 */
const isPortConflict = (file: ClusterFile, port: number): boolean =>
  port >= file.basePort && port <= file.basePort + Math.max(...membersOf(file))

/** Reports a failed import and leaves the cluster running, so that the user can retry. */
async function importOnce(
  context: CommandContext,
  nodes: readonly NodeAddress[],
  path: string,
  template: string,
  { keyspace }: GlobalOptions,
): Promise<void> {
  const source = { file: path, template, keyspace, concurrency: IMPORT_CONCURRENCY }
  // Internal: `npm start` imports a sample of this file, which a cluster that has the whole file does not need.
  const whole = context.shell.env.DURE_DEMO_SAMPLE_OF
  try {
    const store = await context.shell.connect({
      addresses: nodes.map(({ peer }) => peer),
      pinned: false,
      anyFormat: true,
    })
    try {
      const has = (file: string): Promise<boolean> =>
        wasImported(store, { ...source, file }, context.shell.interrupted)
      if ((await has(path)) || (whole && (await has(whole))))
        say(context, `${context.styles.stderr('good', 'data')}      already imported`)
      else await runImport(context, store, source)
    } finally {
      await store.close({ timeoutMs: 0 })
    }
  } catch (error) {
    if (context.shell.interrupted.aborted) return
    if (!(error instanceof DureError)) throw error
    say(context, `${context.styles.stderr('bad', 'not imported')}  ${error.message}`)
  }
}

/** The path relative to the working directory, if it is inside it. */
function shortPath(path: string): string {
  const short = relative('.', path)
  return short === '' || short.startsWith('..') ? path : short
}

function untilAborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve()
    else signal.addEventListener('abort', () => resolve(), { once: true })
  })
}
