import { expect, test } from 'vitest'
import { etcd } from '../../../src/entries/etcd.ts'
import { type OpenOptions, open } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { text, utf8 } from '../../../src/foundation/bytes.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import { EtcdCluster, etcdPrograms, requireEtcd } from '../../support/servers/etcd-cluster.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const call = { timeoutMs: 60_000 }
const SLOW = { timeout: 120_000 }

/** Clears and deletes an indexed keyspace that stays open. */
async function clearAndDelete(options: OpenOptions): Promise<void> {
  await using dure = await open(options)
  const users = dure.keyspace<string>('users', { indexes: { email: { by: (email) => email, unique: true } } })
  const indexRows = async (): Promise<string[]> => {
    const found: string[] = []
    for await (const { key } of dure.store.range(prefixRange(utf8('+index\0users\0')), call))
      found.push(text(key).split('\0')[2]!)
    return found
  }
  const emails = async () => (await users.index('email').list(call)).entries.map(({ key }) => key)
  for (let i = 0; i < 110; i++) await users.put(`u${i}`, `${i}@example.com`, call)

  await dure.clearKeyspace('users', call)
  expect((await indexRows()).filter((kind) => kind !== 'synced')).toEqual(['defs'])
  await users.put('second', '7@example.com', call)
  expect(await emails()).toEqual(['second'])

  expect(await dure.deleteKeyspace('users', call)).toBe(true)
  expect(await indexRows()).toEqual([])
  expect(await dure.deleteKeyspace('users', call)).toBe(false)
  await users.put('third', '7@example.com', call)
  await expect(users.put('fourth', '7@example.com', call)).rejects.toMatchObject({ code: 'not-unique' })
  expect(await emails()).toEqual(['third'])
}

test('an indexed keyspace is cleared and deleted in a directory', SLOW, async () => {
  const directory = temporaryDirectory('delete-keyspace')
  await clearAndDelete({ directory })
})

test.runIf(requirePostgres())('an indexed keyspace is cleared and deleted on PostgreSQL', SLOW, async () => {
  await using server = new PostgresServer()
  await server.start()
  await clearAndDelete({ engine: postgres({ url: server.url }) })
})

test.runIf(requireEtcd())('an indexed keyspace is cleared and deleted on etcd', SLOW, async () => {
  await using cluster = new EtcdCluster({ program: etcdPrograms[0]!, size: 1 })
  await cluster.start()
  await clearAndDelete({ engine: etcd({ endpoints: cluster.endpoints }) })
})
