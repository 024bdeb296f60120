import { resolve } from 'node:path'
import { type Command, Option } from 'commander'
import { DureError } from '../foundation/errors.ts'
import { redactArgument } from '../foundation/redact.ts'
import { clientCertificatesIn, type TlsSource } from '../runtime/node/tls.ts'
import { readClusterFile } from './cluster/cluster-file.ts'
import { addressesOf, type Layout, layoutOf, NODE_NUMBER_MAX, type NodeAddress } from './cluster/layout.ts'
import { addressList, wholeNumber } from './parse/arguments.ts'

/** Options that every command accepts, before or after its name. */
export interface GlobalOptions {
  readonly directory: string
  readonly basePort?: number
  readonly connect?: string[]
  readonly certificates?: string
  readonly etcd?: string[]
  readonly postgres?: string
  /** Kafka brokers, if the topics are not in the store. */
  readonly kafka?: string[]
  readonly node?: number
  readonly keyspace: string
  /** Undefined means the keyspace's default level. */
  readonly consistency?: 'strong' | 'causal' | 'eventual'
  readonly timeoutMs: number
  readonly json?: boolean
}

/** Short, because a user is waiting at the terminal. */
const TIMEOUT_MS = 5_000

export function addGlobalOptions(program: Command): void {
  program
    .optionsGroup('Store options:')
    .option('--directory <path>', 'data directory of a local cluster or an embedded store', './data/local')
    .addOption(
      new Option(
        '--base-port <port>',
        'first HTTP port of a local cluster; peer ports start at port + 101 (default: 8080 and 7001)',
      ).argParser(wholeNumber(1, 65_000)),
    )
    .addOption(
      new Option('--connect <host:port,...>', 'peer addresses of a remote Dure cluster').argParser(
        addressList,
      ),
    )
    .option('--certificates <path>', 'TLS directory from dure certificates create')
    .option('--etcd <host:port,...>', 'etcd endpoints; prefix with https:// for TLS', (text) =>
      // A comma in a password must not split it: half of a password cannot be recognized and redacted.
      text.split(text.includes('@') ? /(?<=:\d{1,5}\/?),/ : ',').map((endpoint) => endpoint.trim()),
    )
    .option('--postgres <url>', 'PostgreSQL URL; the password is read from PGPASSWORD')
    .addOption(
      new Option('--kafka <host:port,...>', 'Kafka brokers, if the topics are in Kafka').argParser(
        addressList,
      ),
    )
    .addOption(
      new Option('--node <number>', 'send requests only to this node').argParser(
        wholeNumber(1, NODE_NUMBER_MAX),
      ),
    )
    .optionsGroup('Request options:')
    .option('--keyspace <name>', 'keyspace of the keys', 'default')
    .addOption(
      new Option(
        '--consistency <level>',
        'read consistency; strong by default, except in leaderless keyspaces',
      )
        .choices(readLevels)
        // Validated in the hook below, once the command is known, because a command may define its own levels.
        .argParser((text) => text),
    )
    .addOption(
      new Option('--timeout-ms <ms>', 'timeout of each request')
        .argParser(wholeNumber(1, 600_000))
        .default(TIMEOUT_MS),
    )
    .option('--json', 'print JSON')
    .hook('preAction', (_program, command) => {
      const level = program.opts<GlobalOptions>().consistency
      const hasOwn = command.options.some(({ long }) => long === '--consistency')
      if (hasOwn || level === undefined || readLevels.includes(level)) return
      const allowed = `Allowed choices are ${readLevels.join(', ')}.`
      command.error(`error: option '--consistency <level>' argument '${level}' is invalid. ${allowed}`)
    })
}

const readLevels: readonly string[] = ['strong', 'causal', 'eventual']

/** The option that selects a store other than a local cluster, if one was given. */
export function storeElsewhere({ connect, etcd, postgres }: GlobalOptions): string | undefined {
  if (etcd !== undefined) return '--etcd'
  if (postgres !== undefined) return '--postgres'
  return connect === undefined ? undefined : '--connect'
}

/** The local cluster that the options select. */
export interface LocalCluster {
  readonly directory: string
  readonly nodes: readonly NodeAddress[]
  readonly layout: Layout
}

/** Errors: `unavailable` if no cluster was started in the directory, `invalid` if the options select a remote store. */
export function localCluster(options: GlobalOptions, command: string): LocalCluster {
  const elsewhere = storeElsewhere(options)
  if (elsewhere !== undefined) {
    const advice = `use --directory or --base-port instead of ${elsewhere}`
    throw new DureError('invalid', `${command} works only on a local cluster: ${advice}`)
  }
  const directory = resolve(options.directory)
  const file = readClusterFile(directory)
  if (file === undefined && options.basePort === undefined) {
    const advice =
      'start one with `dure up`, or select a store with --directory, --connect, --postgres or --etcd'
    throw new DureError(
      'unavailable',
      `no cluster was started in ${redactArgument(options.directory)}: ${advice}`,
    )
  }
  const layout =
    options.basePort === undefined && file !== undefined
      ? file
      : { ...layoutOf(file?.nodes ?? 5, options.basePort), members: file?.members }
  return { directory, nodes: addressesOf(layout), layout }
}

/** The peer addresses for a client, and whether it is pinned to one node. */
export function storeAddresses(
  options: GlobalOptions,
  command: string,
): { addresses: string[]; pinned: boolean; tls?: TlsSource } {
  const { certificates } = options
  if (options.connect !== undefined) {
    if (options.node !== undefined) {
      throw new DureError(
        'invalid',
        '--node selects a node of a local cluster: with --connect, give the address of that node instead',
      )
    }
    const tls = certificates === undefined ? undefined : clientCertificatesIn(certificates)
    return { addresses: options.connect, pinned: false, ...(tls !== undefined && { tls }) }
  }
  const { nodes } = localCluster(options, command)
  if (options.node === undefined) return { addresses: nodes.map(({ peer }) => peer), pinned: false }
  return { addresses: [nodeOf(nodes, options.node).peer], pinned: true }
}

function nodeOf(nodes: readonly NodeAddress[], node: number): NodeAddress {
  const found = nodes.find((address) => address.node === node)
  if (found !== undefined) return found
  throw new DureError(
    'invalid',
    `there is no node ${node}: this cluster has ${nodes.map((address) => address.node).join(', ')}`,
  )
}
