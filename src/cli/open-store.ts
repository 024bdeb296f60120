import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { IDENTITY_NAME } from '../cluster/storage/identity/identity-file.ts'
import { etcdLogin } from '../engines/etcd/etcd-login.ts'
import { DureError } from '../foundation/errors.ts'
import type { KeyValueStore } from '../ports/key-value/key-value-store.ts'
import { DiskError } from '../runtime/disk.ts'
import { requireRunning } from './cluster/require-running.ts'
import { type GlobalOptions, storeAddresses } from './options.ts'
import type { Shell } from './shell.ts'
import { asLines, CONSOLE_ADVICE, NoStoreError } from './store-advice.ts'

/** Opens the store that the options select: a Dure cluster, etcd, PostgreSQL, Cassandra, one of the stores of `openStores`, or the directory of an embedded store. */
export async function openStore(
  shell: Shell,
  options: GlobalOptions,
  command: string,
  anyFormat = false,
): Promise<KeyValueStore> {
  const given = (['connect', 'etcd', 'postgres', 'cassandra'] as const).filter(
    (name) => options[name] !== undefined,
  )
  if (given.length > 1) {
    const names = given.map((name) => `--${name}`).join(' and ')
    throw new DureError('invalid', `${names} select different stores: use only one of them`)
  }
  if (options.storeNumber !== undefined) {
    refuseNode(options, 'PostgreSQL')
    const { serversOf } = await import('./stores/servers.ts')
    const { openNumberedStore } = await import('./stores/open-numbered-store.ts')
    return openNumberedStore(serversOf(shell.env, options, '--store'), options.storeNumber)
  }
  if (options.etcd !== undefined) return openEtcd(shell.env, options.etcd, options)
  if (options.cassandra !== undefined) {
    refuseNode(options, 'Cassandra')
    return openCassandra(shell.env, options.cassandra)
  }
  if (options.postgres !== undefined) {
    refuseNode(options, 'PostgreSQL')
    if (options.postgres === '')
      throw new NoStoreError(
        'invalid',
        '--postgres is empty',
        'pass a URL, and set its variable in this terminal',
      )
    const { postgres } = await import('../engines/postgres/postgres.ts')
    const schema = shell.env.DURE_POSTGRES_SCHEMA
    return postgres({ url: options.postgres, ...(schema && { schema }) }).open()
  }
  if (options.connect === undefined && existsSync(join(options.directory, IDENTITY_NAME))) {
    refuseNode(options, 'a directory of one process')
    return openEmbedded(options.directory)
  }
  const target = storeAddresses(options, command)
  await requireRunning(options, command)
  return shell.connect({ ...target, ...(anyFormat && { anyFormat }) })
}

async function openEmbedded(directory: string): Promise<KeyValueStore> {
  const { openMigratedDirectory } = await import('../app/open-migrated-directory.ts')
  return openMigratedDirectory(directory).catch((error: unknown) => {
    const cause = error instanceof DureError ? error.cause : undefined
    if (!(cause instanceof DiskError) || cause.reason !== 'locked') throw error
    const message = asLines([
      `cannot lock ${directory}: another process is using this data directory`,
      CONSOLE_ADVICE,
      'To use commands, stop it, or run it on PostgreSQL (in the starter, npm run dev:postgres).',
    ])
    throw new DureError('data-directory', message, { cause })
  })
}

async function openEtcd(
  env: NodeJS.ProcessEnv,
  endpoints: readonly string[],
  options: GlobalOptions,
): Promise<KeyValueStore> {
  refuseNode(options, 'etcd')
  const login = etcdLogin(env, endpoints)
  const { etcd } = await import('../engines/etcd/etcd.ts')
  return etcd({ endpoints, ...login }).open()
}

export async function openCassandra(env: NodeJS.ProcessEnv, address: string): Promise<KeyValueStore> {
  const { parseCassandraAddress } = await import('../engines/cassandra/address.ts')
  const { cassandra } = await import('../engines/cassandra/cassandra.ts')
  return cassandra(parseCassandraAddress(address, env)).open()
}

function refuseNode({ node }: GlobalOptions, what: string): void {
  if (node === undefined) return
  throw new DureError('invalid', `--node selects a node of a local cluster, but this is ${what}: omit it`)
}
