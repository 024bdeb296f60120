import { Command } from 'commander'
import * as z from 'zod'
import {
  DEAD_AFTER_MS_MIN,
  ELECTION_TIMEOUT_ADVICE,
  type HealingOptions,
  healingDefaults,
  isElectionTimeout,
} from '../../cluster/node/options/node-options.ts'
import { DureError } from '../../foundation/errors.ts'
import { NODE_ID_MAX } from '../../foundation/ids.ts'
import { isLoopback } from '../../foundation/is-loopback.ts'
import { described } from '../../foundation/text/described.ts'
import { fromEnvironment } from '../../foundation/text/from-environment.ts'
import { parseDuration, UNIT_MS } from '../../foundation/text/parse-duration.ts'
import { redactUsageError } from '../../foundation/text/redact.ts'
import { isZoneName, ZONE_NAME_ADVICE } from '../../protocols/placement/zones.ts'
import { raftDefaults } from '../../protocols/raft/config.ts'
import { type LogLevel, logLevels } from '../log/log.ts'
import { advertisedAddress } from './advertised-address.ts'
import { kebabCase, readConfiguration } from './configuration-file.ts'
import { type FirstUser, readFirstUser } from './first-user.ts'
import { withNodeFlags } from './node-flags.ts'

/** The parsed options of a node process. */
export interface NodeArguments {
  readonly nodeId: number
  readonly clusterId: string
  readonly directory: string
  /** The peer address of every member, including this node. */
  readonly members: ReadonlyMap<number, string>
  /** The listening address for peers and clients. By default, this node's address in `members`. */
  readonly listen: string
  readonly http: { readonly host: string; readonly port: number }
  /** Host names allowed in HTTP requests, besides the node's addresses. */
  readonly httpHostNames: readonly string[]
  /** The directory with this node's certificate and that of the authority. Without it, nothing is encrypted. */
  readonly certificates: string | undefined
  /** The initial administrator of the cluster. */
  readonly firstUser: FirstUser | undefined
  /** An additional loopback port on which the node receives OpenTelemetry spans (OTLP). */
  readonly otlpPort: number | undefined
  /** The collector to which traces are exported. */
  readonly tracesTo: { readonly url: URL; readonly share: number } | undefined
  /** The URL that receives alerts. */
  readonly webhook: URL | undefined
  readonly zone: string | undefined
  readonly healing: HealingOptions
  readonly electionTimeoutMs: number
  /** The age of the last backup at which the leader warns. Infinity if it never does. */
  readonly backupAgeMsMax: number
  readonly allowFaults: boolean
  /** A simulated disk fault. `unsynced` loses unsynced writes when the process exits. */
  readonly faultDisk: FaultDisk | undefined
  /** Allows the node to initialize an empty directory, as one of the cluster's founders. */
  readonly initialize: boolean
  /**
   * The node joins a running cluster: it may initialize an empty directory, and learns the members from the cluster.
   */
  readonly join: boolean
  /** The whole cluster is new, and all its nodes are starting now. */
  readonly found: boolean
  /** Whether the node stops when stdin closes, which happens when the supervisor that started it exits. */
  readonly endWithStdin: boolean
  readonly logLevel: LogLevel
}

const faultDisks = ['unsynced'] as const
type FaultDisk = (typeof faultDisks)[number]

const httpUrl = (example: string) =>
  z
    .string()
    .transform((text) => fromEnvironment(text, process.env))
    .pipe(z.url({ protocol: /^https?$/, error: `is not an HTTP URL: write ${example}` }))
    .transform((text) => new URL(text))
    .refine(
      ({ username, password }) => username + password === '',
      'contains a password, which would appear in logs: remove it',
    )

const flag = z.boolean('must be true or false').default(false)

const given = z.object({
  nodeId: z
    .string('is missing: give the id of this node, for example 1')
    .regex(/^[1-9]\d{0,4}$/, 'is not a node id: use 1 … 65535')
    .transform(Number)
    .refine((id) => id <= NODE_ID_MAX, 'is not a node id: use 1 … 65535'),
  clusterId: z
    .string('is missing: name the cluster')
    .regex(/^[\w.-]{1,64}$/, 'is not a valid name: use letters, digits, ".", "_", "-"'),
  directory: z.string('is missing: give the data directory').min(1, 'is empty'),
  members: z.string('is missing: name all members, 1=host:port,2=host:port'),
  listen: z.string().optional(),
  http: z.string().default('127.0.0.1:8080'),
  httpAllowedHosts: z
    .string()
    .regex(
      /^[\w-]+(\.[\w-]+)*(,[\w-]+(\.[\w-]+)*)*$/,
      'is not a list of host names: write db.internal,db.example, without ports',
    )
    .transform((names) => names.split(','))
    .default([]),
  otlpPort: z
    .string()
    .regex(/^[1-9]\d{0,4}$/, 'is not a port: use 4318')
    .transform(Number)
    .refine((port) => port < 65_536, 'is not a port: use 4318')
    .optional(),
  tracesTo: httpUrl('http://127.0.0.1:4318').optional(),
  webhook: httpUrl('https://hooks.example.com/dure').optional(),
  tracesShare: z
    .string()
    .regex(/^(0|1|[01]?\.\d{1,6})$/, 'is not a fraction: write a number from 0 to 1')
    .transform(Number)
    .refine((share) => share <= 1, 'is not a fraction: write a number from 0 to 1')
    .default(0.05),
  zone: z.string().refine(isZoneName, `is not a valid name: ${ZONE_NAME_ADVICE}`).optional(),
  deadAfter: z
    .string()
    .transform((text) => parseDuration(text) ?? 0)
    .refine((ms) => ms >= DEAD_AFTER_MS_MIN, 'is not a time of at least 1s: write 30s, 5m or 1h')
    .default(healingDefaults.deadAfterMs),
  rebuildRate: z
    .string()
    .regex(/^[1-9]\d{0,4}$/, 'is not a rate: write a whole number of MiB per second, from 1 to 99999')
    .transform((text) => Number(text) * 2 ** 20)
    .default(healingDefaults.rebuildBytesPerSecond),
  electionTimeout: z
    .string()
    .transform((text) => parseDuration(text) ?? 0)
    .refine(isElectionTimeout, ELECTION_TIMEOUT_ADVICE)
    .default(raftDefaults.electionTimeoutMs),
  backupWarning: z
    .string()
    .transform((text) => (text === 'off' ? Number.POSITIVE_INFINITY : (parseDuration(text) ?? 0)))
    .refine((ms) => ms > 0, 'is not a time: write 26h or 8d, or off')
    .default(2 * UNIT_MS.d),
  logLevel: z.enum(logLevels, `must be one of ${logLevels.join(', ')}`).default('info'),
  initialize: flag,
  join: flag,
  found: flag,
  allowFaults: flag,
  faultDisk: z.enum(faultDisks, `must be one of ${faultDisks.join(', ')}`).optional(),
  certificates: z.string().min(1, 'is empty').optional(),
  firstUser: z.string().min(1, 'is empty').optional(),
  insecure: flag,
  endWithStdin: flag,
})

/** Parses a node's command line. Throws `invalid` for a bad option, with a message that says how to correct it. */
export function parseNodeArguments(args: readonly string[]): NodeArguments {
  const { config, ...flags } = parseFlags(args)
  const configured = config === undefined ? {} : readConfiguration(config, Object.keys(given.shape))
  const result = given.safeParse({ ...configured, ...flags })
  if (!result.success) {
    const problems = result.error.issues.map(
      ({ path, message }) => `--${kebabCase(path.join('.'))} ${message}`,
    )
    throw new DureError('invalid', problems.join('; '))
  }
  const found = result.data
  const members = parseMembers(found.members)
  const { nodeId } = found
  if (!members.has(nodeId)) {
    throw new DureError(
      'invalid',
      `--members names ${[...members.keys()].join(', ')}, and not this node (--node-id ${nodeId})`,
    )
  }
  if (found.join && found.initialize) {
    throw new DureError(
      'invalid',
      '--join and --initialize were both given: use --join to join a running cluster, or --initialize for a founding member',
    )
  }
  if (found.faultDisk !== undefined && !found.allowFaults) {
    throw new DureError(
      'invalid',
      '--fault-disk was given without --allow-faults: add that flag, but never in production',
    )
  }
  const http = parseAddress('--http', found.http)
  const { listen = members.get(nodeId)! } = found
  const listening = parseAddress('--listen', listen)
  if (!found.insecure && found.certificates === undefined) {
    requireLoopback('--http', http.host)
    for (const [node, address] of members)
      requireLoopback(`--members ${node}`, parseAddress('--members', address).host)
    requireLoopback('--listen', listening.host)
  }
  const tracesTo = found.tracesTo
  const own = parseAddress('--members', members.get(nodeId)!)
  members.set(nodeId, advertisedAddress(own))
  return {
    nodeId,
    clusterId: found.clusterId,
    directory: found.directory,
    members,
    listen,
    http,
    httpHostNames: [own.host, ...found.httpAllowedHosts],
    certificates: found.certificates,
    firstUser: found.firstUser === undefined ? undefined : readFirstUser(found.firstUser),
    otlpPort: found.otlpPort,
    tracesTo: tracesTo && { url: tracesTo, share: found.tracesShare },
    webhook: found.webhook,
    zone: found.zone,
    healing: { deadAfterMs: found.deadAfter, rebuildBytesPerSecond: found.rebuildRate },
    electionTimeoutMs: found.electionTimeout,
    backupAgeMsMax: found.backupWarning,
    allowFaults: found.allowFaults,
    faultDisk: found.faultDisk,
    initialize: found.initialize,
    join: found.join,
    found: found.found,
    endWithStdin: found.endWithStdin,
    logLevel: found.logLevel,
  }
}

function parseFlags(args: readonly string[]): { readonly config?: string } {
  return withNodeFlags(new Command('dure node'))
    .helpOption(false)
    .configureOutput({ outputError() {} })
    .exitOverride(({ message }) => {
      // The value of an unknown `--flag=value` may be a secret.
      const problem = redactUsageError(message, args)
        .replace(/^error: /, '')
        .replace(/('--[\w-]+)=.*'/s, "$1'")
      throw new DureError('invalid', problem.replace('\n', ' '))
    })
    .parse(args, { from: 'user' })
    .opts()
}

function parseMembers(text: string): Map<number, string> {
  const members = new Map<number, string>()
  for (const part of text.split(',')) {
    const [, id, address] = /^\s*([1-9]\d{0,4})=(\S+)\s*$/.exec(part) ?? []
    if (id === undefined || address === undefined || Number(id) > NODE_ID_MAX) {
      throw new DureError(
        'invalid',
        `--members has ${described(text.includes('@') ? text : part)}: write 1=127.0.0.1:7001,2=127.0.0.1:7002`,
      )
    }
    parseAddress('--members', address)
    if (members.has(Number(id))) throw new DureError('invalid', `--members names node ${id} twice`)
    members.set(Number(id), address)
  }
  return members
}

function parseAddress(option: string, text: string): { host: string; port: number } {
  const [, bracketed, plain, digits] = /^(?:\[([0-9a-fA-F:]+)\]|([^:[\]\s]+)):(\d{1,5})$/.exec(text) ?? []
  const port = Number(digits)
  if (digits === undefined || port > 65_535) {
    throw new DureError(
      'invalid',
      `${option} has the address ${JSON.stringify(text)}: write host:port, for example 127.0.0.1:7001`,
    )
  }
  return { host: bracketed ?? plain!, port }
}

/** Listening beyond loopback without TLS requires `--insecure`. */
function requireLoopback(option: string, host: string): void {
  if (isLoopback(host)) return
  const advice =
    'anyone who can reach it could read and write everything. Pass --certificates (see dure certificates create), use 127.0.0.1, or add --insecure if you mean it'
  throw new DureError(
    'invalid',
    `${option} listens on ${host}, beyond this machine, without encryption or passwords: ${advice}`,
  )
}
