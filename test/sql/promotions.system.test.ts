import type { Pool } from 'mysql2'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { testPostgres } from '../../src/proof/clusters/postgres/test-postgres.ts'
import { ask } from '../support/servers/ask.ts'
import { requirePostgres } from '../support/servers/postgres-server.ts'
import { catchUp, type Servers, tested } from '../support/servers/tested-server.ts'
import { newDure } from './shard-servers.ts'

const PATIENT = { timeout: 120_000 }
const CONNECT_MS = 1_500

const writerOf = async (pool: Pool): Promise<unknown> => {
  const [rows] = await pool.promise().query('select @@server_id as id for update')
  return (rows as { id: number }[])[0]!.id
}

// The tests share the servers, and run in order. `app` may see the state of replication, and `plain` may not.
describe.runIf(tested.isInstalled())(`promotions on ${tested.name}`, PATIENT, () => {
  const warn = vi.fn()
  const dure = newDure({ logger: { debug() {}, info() {}, warn, error: warn } })
  let servers: Servers
  beforeAll(async () => {
    servers = await tested.start({ replicas: 1 })
    await servers.query('1', "create user plain@'127.0.0.1'")
    await servers.query('1', "grant all on app.* to plain@'127.0.0.1'")
    await catchUp(servers, ['2'])
  }, PATIENT.timeout)
  afterAll(() => servers?.close())

  const open = (user: string) => {
    const [primary, ...replicas] = servers.urls.map((url) => url.replace('app@', `${user}@`))
    return dure.databases({
      kind: tested.kind,
      primary: primary!,
      replicas,
      pool: { connectTimeout: CONNECT_MS },
    })
  }

  test('a user who could not see a promotion is told so beforehand', async () => {
    for (const user of ['app', 'plain']) {
      await using db = open(user)
      await db.status()
      expect(warn.mock.calls.map(([{ event }]) => event)).toEqual(user === 'app' ? [] : ['promotion-hidden'])
    }
  })

  test('a process that starts after a switchover finds the new primary', async () => {
    for (const node of ['2', '1']) {
      await servers.promote(node)
      for (const user of ['app', 'plain']) {
        await using db = open(user)
        expect(await writerOf(db.pool)).toBe(Number(node))
      }
    }
  })

  test.for(['app', 'plain'])(
    'a process of %s that starts in an outage does not write to a replica',
    async (user) => {
      await servers.query('2', 'set global read_only = 0')
      await servers.kill('1')
      await using db = open(user)
      await expect(writerOf(db.pool)).rejects.toThrow('still replicates')
      await servers.query('2', 'stop replica')
      await expect(writerOf(db.pool)).rejects.toThrow('nothing shows that it was promoted')
      await servers.query('2', 'start replica')
      await servers.start('1')
      await expect.poll(() => writerOf(db.pool), PATIENT).toBe(1)
    },
  )

  test('a failover is followed by a process that sees it, and by one that starts after it', async () => {
    await servers.query('2', 'set global read_only = 1')
    await using running = open('plain')
    await running.status()
    await servers.kill('1')
    await servers.promote('2')
    expect(await writerOf(running.pool)).toBe(2)
    await using started = open('app')
    expect(await writerOf(started.pool)).toBe(2)
  })
})

test.runIf(requirePostgres() && !tested.isMysql)(
  'a logical replica is not taken for the primary in an outage',
  PATIENT,
  async () => {
    await using servers = await testPostgres({ replicas: 1 })
    const [primary, replica] = servers.urls as [string, string]
    await servers.kill('1')
    await servers.promote('2')
    await ask(
      replica,
      `create subscription orders connection '${primary}' publication orders with (connect = false, slot_name = none)`,
    )
    await using db = newDure().databases({
      primary,
      replicas: [replica],
      pool: { connectionTimeoutMillis: CONNECT_MS },
    })
    await expect(db.pool.query('create table orders ()')).rejects.toThrow('logical replica')
    await ask(replica, 'drop subscription orders')
    await db.pool.query('create table orders ()')
  },
)
