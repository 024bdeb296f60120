import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { IDENTITY_NAME } from '../cluster/storage/identity/identity-file.ts'
import { DureError } from '../foundation/errors.ts'
import type { KeyValueStore } from '../ports/key-value/key-value-store.ts'
import { requireRunning } from './cluster/require-running.ts'
import { type GlobalOptions, storeAddresses } from './options.ts'
import type { Shell } from './shell.ts'

/** etcd credentials come from the environment, because other users can see a command line. */
const [USERNAME, PASSWORD] = ['DURE_ETCD_USERNAME', 'DURE_ETCD_PASSWORD']

/** Opens the store that the options select: a Dure cluster, etcd, PostgreSQL, or the directory of an embedded store. */
export async function openStore(
  shell: Shell,
  options: GlobalOptions,
  command: string,
): Promise<KeyValueStore> {
  const given = (['connect', 'etcd', 'postgres'] as const).filter((name) => options[name] !== undefined)
  if (given.length > 1) {
    const names = given.map((name) => `--${name}`).join(' and ')
    throw new DureError('invalid', `${names} select different stores: use only one of them`)
  }
  if (options.etcd !== undefined) return openEtcd(shell.env, options.etcd, options)
  if (options.postgres !== undefined) {
    refuseNode(options, 'PostgreSQL')
    const { postgres } = await import('../engines/postgres/postgres.ts')
    return postgres({ url: options.postgres }).open()
  }
  if (options.connect === undefined && existsSync(join(options.directory, IDENTITY_NAME))) {
    refuseNode(options, 'a directory of one process')
    const { openDirectory } = await import('../cluster/node/host/open-directory.ts')
    return openDirectory(options.directory)
  }
  const target = storeAddresses(options, command)
  await requireRunning(options, command)
  return shell.connect(target)
}

async function openEtcd(
  env: NodeJS.ProcessEnv,
  endpoints: readonly string[],
  options: GlobalOptions,
): Promise<KeyValueStore> {
  refuseNode(options, 'etcd')
  const login = etcdLogin(env)
  const { etcd } = await import('../engines/etcd/etcd.ts')
  return etcd({ endpoints, ...login }).open()
}

export function etcdLogin(env: NodeJS.ProcessEnv): {
  readonly username?: string
  readonly password?: string
} {
  const { [USERNAME]: username, [PASSWORD]: password } = env
  if (username !== undefined && password !== undefined) return { username, password }
  if (username === undefined && password === undefined) return {}
  const [given, missing] = username === undefined ? [PASSWORD, USERNAME] : [USERNAME, PASSWORD]
  throw new DureError('invalid', `${given} is set and ${missing} is not: etcd needs both, or neither`)
}

function refuseNode({ node }: GlobalOptions, what: string): void {
  if (node === undefined) return
  throw new DureError('invalid', `--node selects a node of a local cluster, but this is ${what}: omit it`)
}
