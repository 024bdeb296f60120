import { parseArgs } from 'node:util'
import * as z from 'zod'
import { described } from '../../foundation/described.ts'
import { DureError } from '../../foundation/errors.ts'
import { NODE_ID_MAX } from '../../foundation/ids.ts'
import { type LogLevel, logLevels } from '../log/log.ts'
import { advertisedAddress } from './advertised-address.ts'
import { withConfiguration } from './configuration-file.ts'
import { type FirstUser, readFirstUser } from './first-user.ts'

/** How a node process is told what it is. */
export interface NodeArguments {
  readonly nodeId: number
  readonly clusterId: string
  readonly directory: string
  /** Every member with the address where peers and clients reach it, this one too. */
  readonly members: ReadonlyMap<number, string>
  /** Where peers and clients are taken in: that of this member, unless said. */
  readonly listen: string
  readonly http: { readonly host: string; readonly port: number }
  /** By which clients may ask for this node over HTTP, besides its addresses. */
  readonly httpHostNames: readonly string[]
  /** Where this node's certificate is, and that of who signed it. Without them nothing is encrypted. */
  readonly certificates: string | undefined
  /** The administrator that the cluster begins with. */
  readonly firstUser: FirstUser | undefined
  /** Where spans are taken besides, on loopback. */
  readonly otlpPort: number | undefined
  /** Where traces are passed on to. */
  readonly tracesTo: { readonly url: URL; readonly share: number } | undefined
  /** Where an administrator is told of trouble. */
  readonly webhook: URL | undefined
  readonly allowFaults: boolean
  /** A disk that behaves worse than the real one; `unsynced` forgets with the process what was not synced. */
  readonly faultDisk: FaultDisk | undefined
  /** Whether an empty directory may become this node's: once in its life. */
  readonly initialize: boolean
  /** A new node of a cluster that lives: an empty directory may become its, and the members are learned. */
  readonly join: boolean
  /** Whether the cluster is a new one, all of whose nodes start now. */
  readonly found: boolean
  /** Ends when stdin does: the supervisor holds the other end. */
  readonly endWithStdin: boolean
  readonly logLevel: LogLevel
}

const faultDisks = ['unsynced'] as const
export type FaultDisk = (typeof faultDisks)[number]

export const usage = `dure node: a member of a cluster

  --config /etc/dure/node.json                       a file with any of these: { "nodeId": 1, "members": { "1": "…" } }.
                                                     What stands on the command line wins
  --node-id 1                                        this member
  --cluster-id demo                                  nodes and clients of another cluster are refused
  --directory ./data/1                               its log and tables
  --members 1=127.0.0.1:7001,2=127.0.0.1:7002,…      where peers and clients reach each member
  --listen 0.0.0.0:7001                              where to listen for them, when that is not this member's address in
                                                     --members: behind a port that a container or a router passes on
  --http 127.0.0.1:8080                              status, metrics, keys
  --http-allowed-hosts db.internal,…                 names that requests over HTTP may be for, besides IP addresses,
                                                     localhost and this node's own in --http and --members
  --otlp-port 4318                                   take spans there, too, on 127.0.0.1: OpenTelemetry sends them there
                                                     when nothing is set. Of several nodes on a machine one has it
  --traces-to http://127.0.0.1:4318                  pass traces on to an OpenTelemetry collector, or to a Zipkin
                                                     (http://…/api/v2/spans): those with errors, the slow ones, and
  --traces-share 0.05                                so many of the others
  --webhook https://hooks.example.com/dure           tell an administrator of a lost majority, copies that differ
                                                     and dead letters
  --initialize                                       an empty directory may become this node's (once in its life)
  --found                                            the whole cluster is new and starts now: elect without waiting
  --join                                             a new node of a running cluster, that was added to it with
                                                     dure member add (once in its life, instead of --initialize)
  --allow-faults                                     take commands that cut this node off
  --fault-disk unsynced                              keep what was not synced in memory only, for tests of syncing
  --certificates /etc/dure/certificates              encrypt all connections, and let in who has a certificate of the same
                                                     authority: dure certificates create makes this directory
  --first-user /etc/dure/first-user.json             add this administrator, once in the cluster's life: dure user first
                                                     writes the file
  --insecure                                         listen beyond this machine, without encryption or passwords
  --log-level info                                   ${logLevels.join(', ')}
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
    .url({ protocol: /^https?$/, error: `is no address: write ${example}` })
    .transform((text) => new URL(text))
    .refine(
      ({ username, password }) => username + password === '',
      'holds a password, which would stand in logs: leave it out',
    )

const given = z.object({
  'node-id': z
    .string('is missing: say which member this is, for example 1')
    .regex(/^[1-9]\d{0,4}$/, 'is no number of a node: use 1 … 65535')
    .transform(Number)
    .refine((id) => id <= NODE_ID_MAX, 'is no number of a node: use 1 … 65535'),
  'cluster-id': z
    .string('is missing: name the cluster')
    .regex(/^[\w.-]{1,64}$/, 'is no name: use letters, digits, ".", "_", "-"'),
  directory: z.string('is missing: say where the data is').min(1, 'is empty'),
  members: z.string('is missing: name all members, 1=host:port,2=host:port'),
  listen: z.string().optional(),
  http: z.string().default('127.0.0.1:8080'),
  'http-allowed-hosts': z
    .string()
    .regex(
      /^[\w-]+(\.[\w-]+)*(,[\w-]+(\.[\w-]+)*)*$/,
      'are no names: write db.internal,db.example, without ports',
    )
    .transform((names) => names.split(','))
    .default([]),
  'otlp-port': z
    .string()
    .regex(/^[1-9]\d{0,4}$/, 'is no port: use 4318')
    .transform(Number)
    .refine((port) => port < 65_536, 'is no port: use 4318')
    .optional(),
  'traces-to': httpUrl('http://127.0.0.1:4318').optional(),
  webhook: httpUrl('https://hooks.example.com/dure').optional(),
  'traces-share': z
    .string()
    .regex(/^(0|1|[01]?\.\d{1,6})$/, 'is no share: write a number from 0 to 1')
    .transform(Number)
    .refine((share) => share <= 1, 'is no share: write a number from 0 to 1')
    .default(0.05),
  'log-level': z.enum(logLevels, `is none of ${logLevels.join(', ')}`).default('info'),
  initialize: z.boolean().default(false),
  join: z.boolean().default(false),
  found: z.boolean().default(false),
  'allow-faults': z.boolean().default(false),
  'fault-disk': z.enum(faultDisks, `is none of ${faultDisks.join(', ')}`).optional(),
  certificates: z.string().min(1, 'is empty').optional(),
  'first-user': z.string().min(1, 'is empty').optional(),
  insecure: z.boolean().default(false),
  'end-with-stdin': z.boolean().default(false),
})

/** Errors: `invalid`, naming the option, what was found and what to write. */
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
      '--join and --initialize were both given: a node joins a cluster that lives, or is one of those that begin one',
    )
  }
  if (found['fault-disk'] !== undefined && !found['allow-faults']) {
    throw new DureError(
      'invalid',
      '--fault-disk was given without --allow-faults: add that, on a cluster that may be broken',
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

export const isLoopback = (host: string): boolean =>
  host === 'localhost' || host === '::1' || /^127\.\d+\.\d+\.\d+$/.test(host)

/** Whoever wants no encryption beyond this machine says so. */
function requireLoopback(option: string, host: string): void {
  if (isLoopback(host)) return
  const advice =
    'anybody who reaches it could read and write everything. Make --certificates by dure certificates create, use 127.0.0.1, or add --insecure if you mean it'
  throw new DureError(
    'invalid',
    `${option} listens on ${host}, beyond this machine, without encryption or passwords: ${advice}`,
  )
}
