import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../../src/proof/clusters/free-ports.ts'
import { OwnedProcess } from '../../../src/proof/clusters/processes/owned-process.ts'
import { waitFor } from '../../../src/proof/clusters/wait-for.ts'
import { asNobody, chownToNobody } from '../../../src/runtime/node/programs/as-nobody.ts'
import { hasPrerequisite } from '../prerequisite.ts'
import { temporaryDirectory } from '../temporary-directory.ts'
import { ask } from './ask.ts'

export const requirePooler = (): boolean =>
  hasPrerequisite({
    name: 'PgBouncer',
    isPresent: spawnSync('pgbouncer', ['--version']).status === 0,
    remedy: 'apt-get install pgbouncer',
    requiredBy: 'DURE_POOLER',
  })

/** Starts a PgBouncer in front of a server, and returns its URL. The suffix `_dure` selects a second pool. */
export async function startPooler(
  serverUrl: string,
  cleanup: AsyncDisposableStack,
  mode: 'transaction' | 'session' = 'transaction',
): Promise<string> {
  assert(requirePooler(), 'PgBouncer is installed')
  const directory = temporaryDirectory('pooler')
  chownToNobody(directory)
  const [port] = await freePorts(1)
  const settings = join(directory, 'pgbouncer.ini')
  const { port: serverPort, password } = new URL(serverUrl)
  const server = `host=127.0.0.1 port=${serverPort} user=app${password && ` password=${password}`}`
  writeFileSync(
    settings,
    `[databases]
postgres = ${server}
postgres_dure = ${server} dbname=postgres pool_size=5
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = ${port}
unix_socket_dir =
auth_type = any
pool_mode = ${mode}
max_client_conn = 1000
server_login_retry = 1
`,
  )
  const [program, args] = asNobody('pgbouncer', [settings])
  const pooler = new OwnedProcess({
    program,
    args,
    logPath: join(directory, 'log'),
    onDeath: () => undefined,
  })
  pooler.start()
  cleanup.defer(() => pooler.kill())
  const url = `postgres://app@127.0.0.1:${port}/postgres`
  await waitFor('PgBouncer', 30_000, () => ask(url, 'select 1'))
  return url
}
