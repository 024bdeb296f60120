import pg from 'pg'
import { postgres } from '../../../../../src/engines/postgres/postgres.ts'
import { cases } from '../../../../../src/ports/key-value/conformance/cases.ts'
import { runCases } from '../../../../../src/ports/key-value/conformance/run-cases.ts'
import type { KeyValueStore } from '../../../../../src/ports/key-value/key-value-store.ts'
import { testPostgres } from '../../../../../src/proof/clusters/postgres/test-postgres.ts'
import { checkObservedHistory } from '../../../../../src/proof/conformance/check-observed-history.ts'
import { TcpDoor } from '../../../../support/servers/tcp-door.ts'
import { type Ground, realClock } from './ground.ts'

export async function postgresGround(): Promise<Ground> {
  await using setup = new AsyncDisposableStack()
  const server = setup.use(await testPostgres())
  const url = server.urls[0]!
  const { host } = new URL(url)
  const version = await versionOf(url)
  await using first = await postgres({ url }).open()
  const cleanup = setup.move()
  const doors = new Map<KeyValueStore, TcpDoor>()
  return {
    engine: 'PostgreSQL',
    guarantees: first.guarantees,
    description: `PostgreSQL ${version}, one server; fault: the server is killed and restarted`,
    run: (options) =>
      runCases(
        cases,
        {
          // Each client connects through its own TCP proxy, which closes when it crashes.
          async open() {
            const door = cleanup.use(await TcpDoor.before(host))
            const store = await postgres({ url: url.replace(host, door.endpoint) }).open()
            cleanup.defer(() => store.close({ timeoutMs: 0 }))
            doors.set(store, door)
            return store
          },
          prefix: 'conformance/',
          clock: realClock,
          abandon: (store) => doors.get(store)![Symbol.asyncDispose](),
          disturb: () => server.kill('1').then(() => server.start('1')),
          checkHistory: checkObservedHistory,
        },
        options,
      ),
    close: () => cleanup.disposeAsync(),
  }
}

async function versionOf(url: string): Promise<string> {
  const pool = new pg.Pool({ connectionString: url })
  try {
    const { rows } = await pool.query<{ server_version: string }>('show server_version')
    return rows[0]!.server_version.split(' ')[0]!
  } finally {
    await pool.end()
  }
}
