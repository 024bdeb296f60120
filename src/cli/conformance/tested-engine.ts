import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { ClientStore } from '../../cluster/client/client-store.ts'
import { withoutCertificates } from '../../foundation/clear-text.ts'
import { DureError } from '../../foundation/errors.ts'
import type { ConformanceContext } from '../../ports/key-value/conformance/conformance-case.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import type { CommandContext } from '../command-context.ts'
import { openStore } from '../open-store.ts'
import { type GlobalOptions, storeAddresses } from '../options.ts'

export const engineNames = ['embedded', 'remote', 'etcd', 'cassandra'] as const

export interface ConformanceOptions extends GlobalOptions {
  readonly engine: (typeof engineNames)[number]
  readonly endpoints?: readonly string[]
  readonly dataCenter?: string
  readonly username?: string
  readonly ca?: string
  readonly cert?: string
  readonly key?: string
}

/** The engine under test, and the operations that the suite may perform on it. */
export interface TestedEngine {
  readonly where: string
  readonly open: () => Promise<KeyValueStore>
  readonly abandon?: ConformanceContext['abandon']
  close(): Promise<void>
}

/**
 * The environment variable that holds the password of `--username`. It is not a flag, because other users of the
 * machine can see a command line.
 */
export const PASSWORD_VARIABLE = 'DURE_ETCD_PASSWORD'
export const CASSANDRA_PASSWORD_VARIABLE = 'DURE_CASSANDRA_PASSWORD'

export async function openTestedEngine(
  context: CommandContext,
  options: ConformanceOptions,
): Promise<TestedEngine> {
  if (!['etcd', 'cassandra'].includes(options.engine) && options.endpoints !== undefined) {
    throw new DureError(
      'invalid',
      '--endpoints requires --engine etcd or cassandra: use --connect for a Dure cluster',
    )
  }
  if (options.engine !== 'remote' && options.connect !== undefined) {
    throw new DureError('invalid', `--connect requires --engine remote: omit it to test ${options.engine}`)
  }
  if (options.postgres !== undefined) {
    if (options.engine !== 'remote') {
      throw new DureError(
        'invalid',
        `--postgres and --engine ${options.engine} select different stores: use only one of them`,
      )
    }
    const open = () => openStore(context.shell, options, 'conformance')
    return { where: 'schema dure', open, close: async () => {} }
  }
  switch (options.engine) {
    case 'embedded':
      return openEmbedded()
    case 'remote':
      return openRemote(context, options)
    case 'etcd':
      return openEtcd(context, options)
    case 'cassandra':
      return openCassandra(context, options)
  }
}

const abandon = async (store: KeyValueStore): Promise<void> => (store as ClientStore).abandon()

async function openEmbedded(): Promise<TestedEngine> {
  const { shareDirectory } = await import('../../cluster/node/host/open-directory.ts')
  const directory = await mkdtemp(join(tmpdir(), 'dure-conformance-'))
  const shared = await shareDirectory(directory)
  return {
    where: 'an embedded store in a temporary directory',
    open: async () => shared.open(),
    abandon,
    async close() {
      await shared.close()
      await rm(directory, { recursive: true })
    },
  }
}

async function openRemote({ shell }: CommandContext, options: ConformanceOptions): Promise<TestedEngine> {
  const target = storeAddresses(options, 'conformance')
  return {
    where: target.addresses.join(', '),
    open: () => shell.connect(target),
    abandon,
    close: async () => {},
  }
}

async function openEtcd(context: CommandContext, options: ConformanceOptions): Promise<TestedEngine> {
  const access = await accessOf(context, options, { port: 2379, variable: PASSWORD_VARIABLE })
  const { etcd } = await import('../../engines/etcd/etcd.ts')
  const engine = etcd(access)
  return { where: access.endpoints.join(', '), open: () => engine.open(), close: async () => {} }
}

async function openCassandra(context: CommandContext, options: ConformanceOptions): Promise<TestedEngine> {
  const access = await accessOf(context, options, { port: 9042, variable: CASSANDRA_PASSWORD_VARIABLE })
  const { cassandra } = await import('../../engines/cassandra/cassandra.ts')
  const { dataCenter } = options
  const copies = Math.min(access.endpoints.length, 3)
  const keyspace = `dure_conformance_${copies}`
  const engine = cassandra({
    ...access,
    keyspace,
    copies,
    buckets: 16,
    ...(dataCenter !== undefined && { dataCenter }),
  })
  return {
    where: `${access.endpoints.join(', ')}, keyspace ${keyspace}`,
    open: () => engine.open(),
    close: async () => {},
  }
}

/** The endpoints and credentials of an external system. */
async function accessOf(
  { shell }: CommandContext,
  { engine, endpoints, username, ca, cert, key }: ConformanceOptions,
  { port, variable }: { readonly port: number; readonly variable: string },
) {
  if (endpoints === undefined) {
    throw new DureError(
      'invalid',
      `--engine ${engine} needs --endpoints, for example --endpoints 127.0.0.1:${port}`,
    )
  }
  const password = shell.env[variable]
  if (username !== undefined && password === undefined) {
    throw new DureError('invalid', `the password of ${username} is read from ${variable}, which is not set`)
  }
  const tls = {
    ...(ca !== undefined && { ca: await readFile(ca) }),
    ...(cert !== undefined && { cert: await readFile(cert) }),
    ...(key !== undefined && { key: await readFile(key) }),
  }
  return {
    endpoints,
    tls: Object.keys(tls).length > 0 ? tls : withoutCertificates(shell.env),
    ...(username !== undefined && password !== undefined && { username, password }),
  }
}
