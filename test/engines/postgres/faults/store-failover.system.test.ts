import { Hono } from 'hono'
import { Kysely, PostgresDialect } from 'kysely'
import { describe, expect, test } from 'vitest'
import { Dure } from '../../../../src/app/dure.ts'
import { postgres } from '../../../../src/engines/postgres/postgres.ts'
import { utf8 } from '../../../../src/foundation/bytes.ts'
import { sessions } from '../../../../src/integrations/hono.ts'
import { prefixRange } from '../../../../src/ports/key-value/prefix-range.ts'
import { type TestPostgres, testPostgres } from '../../../../src/proof/clusters/postgres/test-postgres.ts'
import { requirePostgres } from '../../../support/servers/postgres-server.ts'

const key = utf8('a')
const patient = { timeoutMs: 30_000 }
const open = ({ urls: [url, ...replicas] }: TestPostgres) => postgres({ url: url!, replicas }).open()

async function cutOff(servers: TestPostgres): Promise<void> {
  await servers.cutOff(['2'])
  await expect.poll(() => servers.query('1', 'select from pg_stat_replication')).toEqual([])
}

describe.runIf(requirePostgres())('the engine for PostgreSQL with a replica', { timeout: 120_000 }, () => {
  test('confirms nothing that a synchronous replica lacks, and keeps writes, leases and watches through a failover', async () => {
    await using servers = await testPostgres({ replicas: 1, synchronous: true })
    await using store = await open(servers)
    const lease = await store.lease({ ttlMs: 120_000, ...patient })
    expect(store.guarantees.durability).toBe('majority-synced')
    await using watch = store.watch(prefixRange(key))
    await watch.ready
    await cutOff(servers)
    const writing = store.put(key, utf8('1'), patient)
    const waiting = () => servers.query('1', "select from pg_stat_activity where wait_event = 'SyncRep'")
    await expect.poll(waiting).toHaveLength(1)
    // After a restart the primary has the commit, and the retry finds it.
    await servers.kill('1')
    await servers.start('1')
    await expect.poll(waiting).toHaveLength(1)
    await servers.cutOff([])
    const first = await writing
    await servers.kill('1')
    await servers.promote('2')
    await servers.rebuild('1')
    const second = await store.put(key, utf8('2'), { ifVersion: first.version, lease, ...patient })
    const seen = []
    for await (const { version } of watch) if (seen.push(version) === 2) break
    expect(seen).toEqual([first.version, second.version])
  })

  test('calls that reach the replica before its promotion are retried', async () => {
    await using servers = await testPostgres({ replicas: 1, synchronous: true })
    await using store = await open(servers)
    const callAll = (call: typeof patient) => [
      store.get(key, call),
      store.getMany!([key, utf8('b')], call),
      Array.fromAsync(store.range(prefixRange(key), call)),
      Array.fromAsync(store.range(prefixRange(key), { ...call, limit: 1 })),
      store.cursor(call),
      store.put(key, utf8('1'), call),
      store.lease({ ttlMs: 120_000, ...call }),
    ]
    await Promise.all(callAll(patient))
    await expect.poll(() => servers.query('2', 'select from dure.entry')).toHaveLength(1)
    await servers.kill('1')
    const codes = callAll({ timeoutMs: 2_000 }).map((call) => call.catch(({ code }) => code))
    expect(await Promise.all(codes)).toEqual(codes.map(() => 'timeout'))
  })

  test('a session reads its SQL and transact writes on another process, despite a stale replica', async () => {
    await using servers = await testPostgres({ replicas: 1 })
    await using cleanup = new AsyncDisposableStack()
    await servers.query('1', 'create table orders (id int)')
    await expect.poll(() => servers.query('2', 'select from orders')).toEqual([])
    const shop = async () => {
      const dure = cleanup.use(new Dure(await open(servers)))
      const { pool } = cleanup.use(
        dure.databases({ primary: servers.urls[0]!, replicas: [servers.urls[1]!], lagMs: 120_000 }),
      )
      const db = new Kysely<{ orders: { id: number } }>({ dialect: new PostgresDialect({ pool }) })
      const totals = dure.keyspace<number>('totals')
      return new Hono()
        .use(sessions(dure))
        .post('/', async (c) => {
          await db.transaction().execute(async (tx) => {
            await tx.insertInto('orders').values({ id: 7 }).execute()
            await dure.transact((own) => own.put(totals, 'all', 1), { tx })
          })
          return c.text('ordered')
        })
        .get('/', async (c) =>
          c.json([await db.selectFrom('orders').selectAll().execute(), (await totals.get('all')).value]),
        )
        .get('/server', async (c) =>
          c.json((await pool.query('select inet_server_port() as port')).rows[0].port),
        )
    }
    const [one, other] = [await shop(), await shop()]
    const get = async (path: string, cookie = '') =>
      (await other.request(path, { headers: { cookie } })).json()
    await expect.poll(() => get('/server')).toBe(Number(new URL(servers.urls[1]!).port))
    await cutOff(servers)
    const { headers } = await one.request('/', { method: 'POST' })
    expect(await get('/')).toEqual([[], 1])
    expect(await get('/', headers.get('set-cookie')!)).toEqual([[{ id: 7 }], 1])
  })

  test('never reads from the replica, and reuses no version, token or cursor after a failover that lost commits', async () => {
    await using servers = await testPostgres({ replicas: 1 })
    await using store = await open(servers)
    await store.put(key, utf8('kept'), patient)
    expect(store.guarantees.durability).toBe('synced')
    await expect.poll(() => servers.query('2', 'select from dure.entry')).toHaveLength(1)
    await cutOff(servers)
    const lost = await store.put(key, utf8('lost'))
    const { token } = await store.lease({ ttlMs: 120_000 })
    const from = await store.cursor()
    await using reversed = await postgres({ url: servers.urls[1]!, replicas: [servers.urls[0]!] }).open()
    expect((await reversed.get(key, patient)).version).toBe(lost.version)
    await servers.kill('1')
    await servers.promote('2')
    expect((await store.lease({ ttlMs: 120_000, ...patient })).token).toBeGreaterThan(token)
    expect((await store.put(key, utf8('new'))).version).toBeGreaterThan(lost.version)
    await expect(store.watch(prefixRange(key), { from }).ready).rejects.toMatchObject({ code: 'compacted' })
  })
})
