import { parseArgs } from 'node:util'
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
import { described } from '../../foundation/text/described.ts'
import { parseDuration, UNIT_MS } from '../../foundation/text/parse-duration.ts'
import { isZoneName, ZONE_NAME_ADVICE } from '../../protocols/placement/zones.ts'
import { raftDefaults } from '../../protocols/raft/config.ts'
import { type LogLevel, logLevels } from '../log/log.ts'
import { isLoopback } from '../transport/is-loopback.ts'
import { advertisedAddress } from './advertised-address.ts'
import { withConfiguration } from './configuration-file.ts'
import { type FirstUser, readFirstUser } from './first-user.ts'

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
  /** Allows the node to initialize an empty directory. Only for its first start. */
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

export const usage = `Usage: dure node [options]

Run one node of a Dure cluster.

Identity:
  --node-id 1                  id of this node
  --cluster-id demo            name of the cluster; nodes and clients of
                               another cluster are rejected
  --directory ./data/1         data directory
  --members 1=host:7001,…      peer address of every member, this one included
  --config node.json           read options from a JSON file; the command line
                               wins: { "nodeId": 1, "members": { "1": "…" } }

First start only:
  --initialize                 create a founding member in an empty directory
  --join                       instead of --initialize: join a running cluster
                               after dure member add
  --found                      all nodes are new and start now, so hold an
                               election without waiting

Network:
  --listen 0.0.0.0:7001        listening address for peers and clients, if it
                               differs from --members (containers, NAT)
  --http 127.0.0.1:8080        address of the HTTP API, metrics and dashboard
  --http-allowed-hosts a,b     allowed Host names, besides IP addresses,
                               localhost, and this node's in --http and --members

Self-healing:
  --zone eu-west-1a            availability zone or rack of this node; replicas
                               are spread over zones
  --dead-after 5m              rebuild the replicas of a node that has been down
                               for this long; use one value on all nodes
  --rebuild-rate 8             MiB per second that it sends to new replicas
  --election-timeout 400ms     silence of the leader before an election; raise
                               it on all nodes for slow disks or distant zones

Security:
  --certificates ./dir         enable mutual TLS, with the directory from
                               dure certificates create
  --first-user user.json       add the first administrator once, with the file
                               from dure user first
  --insecure                   allow listening beyond this machine without
                               encryption or authentication

Monitoring:
  --log-level info             ${logLevels.join(', ')}
  --webhook https://…          URL that receives alerts: lost majority,
                               diverged replicas, warnings, dead letters
  --backup-warning 2d          warn when the last backup is this old, or off
  --otlp-port 4318             also receive OpenTelemetry traces on this port of
                               127.0.0.1; one node per machine holds it
  --traces-to http://…         export failed and slow traces to an OpenTelemetry
                               collector or Zipkin (http://…/api/v2/spans)
  --traces-share 0.05          sampling rate for exporting the other traces

Testing:
  --allow-faults               accept fault injection; never in production
  --fault-disk unsynced        keep unsynced writes in memory only
`

const options = {
  'node-id': { type: 'string' },
  'cluster-id': { type: 'string' },
  directory: { type: 'string' },
  members: { type: 'string' },
  listen: { type: 'string' },
  http: { type: 'string' },
  'http-allowed-hosts': { type: 'string' },
  'otlp-port': { type: 'string' },
  'traces-to': { type: 'string' },
  'traces-share': { type: 'string' },
  webhook: { type: 'string' },
  zone: { type: 'string' },
  'dead-after': { type: 'string' },
  'rebuild-rate': { type: 'string' },
  'election-timeout': { type: 'string' },
  'backup-warning': { type: 'string' },
  initialize: { type: 'boolean' },
  join: { type: 'boolean' },
  found: { type: 'boolean' },
  'allow-faults': { type: 'boolean' },
  'fault-disk': { type: 'string' },
  certificates: { type: 'string' },
  'first-user': { type: 'string' },
  insecure: { type: 'boolean' },
  'end-with-stdin': { type: 'boolean' },
  'log-level': { type: 'string' },
} as const

const httpUrl = (example: string) =>
  z
    .url({ protocol: /^https?$/, error: `is not an HTTP URL: write ${example}` })
    .transform((text) => new URL(text))
    .refine(
      ({ username, password }) => username + password === '',
      'contains a password, which would appear in logs: remove it',
    )

const given = z.object({
  'node-id': z
    .string('is missing: give the id of this node, for example 1')
    .regex(/^[1-9]\d{0,4}$/, 'is not a node id: use 1 … 65535')
    .transform(Number)
    .refine((id) => id <= NODE_ID_MAX, 'is not a node id: use 1 … 65535'),
  'cluster-id': z
    .string('is missing: name the cluster')
    .regex(/^[\w.-]{1,64}$/, 'is not a valid name: use letters, digits, ".", "_", "-"'),
  directory: z.string('is missing: give the data directory').min(1, 'is empty'),
  members: z.string('is missing: name all members, 1=host:port,2=host:port'),
  listen: z.string().optional(),
  http: z.string().default('127.0.0.1:8080'),
  'http-allowed-hosts': z
    .string()
    .regex(
      /^[\w-]+(\.[\w-]+)*(,[\w-]+(\.[\w-]+)*)*$/,
      'is not a list of host names: write db.internal,db.example, without ports',
    )
    .transform((names) => names.split(','))
    .default([]),
  'otlp-port': z
    .string()
    .regex(/^[1-9]\d{0,4}$/, 'is not a port: use 4318')
    .transform(Number)
    .refine((port) => port < 65_536, 'is not a port: use 4318')
    .optional(),
  'traces-to': httpUrl('http://127.0.0.1:4318').optional(),
  webhook: httpUrl('https://hooks.example.com/dure').optional(),
  'traces-share': z
    .string()
    .regex(/^(0|1|[01]?\.\d{1,6})$/, 'is not a fraction: write a number from 0 to 1')
    .transform(Number)
    .refine((share) => share <= 1, 'is not a fraction: write a number from 0 to 1')
    .default(0.05),
  zone: z.string().refine(isZoneName, `is not a valid name: ${ZONE_NAME_ADVICE}`).optional(),
  'dead-after': z
    .string()
    .transform((text) => parseDuration(text) ?? 0)
    .refine((ms) => ms >= DEAD_AFTER_MS_MIN, 'is not a time of at least 1s: write 30s, 5m or 1h')
    .default(healingDefaults.deadAfterMs),
  'rebuild-rate': z
    .string()
    .regex(/^[1-9]\d{0,4}$/, 'is not a rate: write a whole number of MiB per second, from 1 to 99999')
    .transform((text) => Number(text) * 2 ** 20)
    .default(healingDefaults.rebuildBytesPerSecond),
  'election-timeout': z
    .string()
    .transform((text) => parseDuration(text) ?? 0)
    .refine(isElectionTimeout, ELECTION_TIMEOUT_ADVICE)
    .default(raftDefaults.electionTimeoutMs),
  'backup-warning': z
    .string()
    .transform((text) => (text === 'off' ? Number.POSITIVE_INFINITY : (parseDuration(text) ?? 0)))
    .refine((ms) => ms > 0, 'is not a time: write 26h or 8d, or off')
    .default(2 * UNIT_MS.d),
  'log-level': z.enum(logLevels, `must be one of ${logLevels.join(', ')}`).default('info'),
  initialize: z.boolean().default(false),
  join: z.boolean().default(false),
  found: z.boolean().default(false),
  'allow-faults': z.boolean().default(false),
  'fault-disk': z.enum(faultDisks, `must be one of ${faultDisks.join(', ')}`).optional(),
  certificates: z.string().min(1, 'is empty').optional(),
  'first-user': z.string().min(1, 'is empty').optional(),
  insecure: z.boolean().default(false),
  'end-with-stdin': z.boolean().default(false),
})

/** Parses a node's command line. Throws `invalid` for a bad option, with a message that says how to correct it. */
export function parseNodeArguments(args: readonly string[]): NodeArguments {
  let values: unknown
  try {
    const all = withConfiguration(args, Object.keys(options))
    values = parseArgs({ args: [...all], options, strict: true, allowPositionals: false }).values
  } catch (cause) {
    if (cause instanceof DureError) throw cause
    throw new DureError('invalid', (cause as Error).message, { cause })
  }
  const result = given.safeParse(values)
  if (!result.success) {
    const problems = result.error.issues.map(({ path, message }) => `--${path.join('.')} ${message}`)
    throw new DureError('invalid', problems.join('; '))
  }
  const found = result.data
  const members = parseMembers(found.members)
  const nodeId = found['node-id']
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
  if (found['fault-disk'] !== undefined && !found['allow-faults']) {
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
  const tracesTo = found['traces-to']
  const own = parseAddress('--members', members.get(nodeId)!)
  members.set(nodeId, advertisedAddress(own))
  return {
    nodeId,
    clusterId: found['cluster-id'],
    directory: found.directory,
    members,
    listen,
    http,
    httpHostNames: [own.host, ...found['http-allowed-hosts']],
    certificates: found.certificates,
    firstUser: found['first-user'] === undefined ? undefined : readFirstUser(found['first-user']),
    otlpPort: found['otlp-port'],
    tracesTo: tracesTo && { url: tracesTo, share: found['traces-share'] },
    webhook: found.webhook,
    zone: found.zone,
    healing: { deadAfterMs: found['dead-after'], rebuildBytesPerSecond: found['rebuild-rate'] },
    electionTimeoutMs: found['election-timeout'],
    backupAgeMsMax: found['backup-warning'],
    allowFaults: found['allow-faults'],
    faultDisk: found['fault-disk'],
    initialize: found.initialize,
    join: found.join,
    found: found.found,
    endWithStdin: found['end-with-stdin'],
    logLevel: found['log-level'],
  }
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
