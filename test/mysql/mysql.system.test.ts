import type { Pool, PoolOptions, RowDataPacket } from 'mysql2'
import { afterAll, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest'
import { Dure } from '../../src/app/dure.ts'
import { runInProcess } from '../../src/cli/testing/run-in-process.ts'
import { mariadb } from '../../src/entries/databases.ts'
import { ReferenceModel } from '../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../src/ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../src/runtime/node/node-time.ts'
import { libraries, sessionResets } from '../engines/mysql2-clients.ts'
import { onMariadb } from '../engines/statements.ts'
import { MysqlServers, requireMysql } from './mysql-servers.ts'

const { clock, timer } = nodeTime
const newDure = (options?: ConstructorParameters<typeof Dure>[2]) =>
  new Dure(
    new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })),
    nodeTime,
    options,
  )
const rows = async (pool: Pool, text: string) => (await pool.promise().query<RowDataPacket[]>(text))[0]
/** MySQL has no `returning`, and its `values` needs `row`. */
const isValid = (text: string): boolean => !/returning|^values/.test(text)

describe.runIf(requireMysql())('a MySQL with replicas', { timeout: 120_000 }, () => {
  let servers: MysqlServers
  beforeAll(async () => {
    servers = new MysqlServers()
    await servers.start()
    await servers.query(
      0,
      `use app; create table noted (id int primary key, value int not null);
      create function note(id int) returns int deterministic begin insert into noted values (id, id); return id; end`,
    )
  }, 400_000)
  afterAll(() => servers?.close())
  beforeEach(async () => {
    await servers.query(0, 'truncate app.noted')
    await servers.catchUp(0, [1, 2])
  }, 120_000)

  /** Opens the database in a new session, once all servers are usable. */
  async function open(waitMs: number, pool: PoolOptions = {}) {
    const [primary, ...replicas] = servers.urls as [string, ...string[]]
    const db = newDure().databases({ kind: 'mysql', primary, replicas, waitMs, pool })
    await expect.poll(async () => (await db.status()).filter(({ leftOut }) => leftOut)).toEqual([])
    return db
  }

  async function whileReplicasAreStopped(run: () => Promise<void>): Promise<void> {
    for (const node of [1, 2]) await servers.query(node, 'stop replica sql_thread')
    try {
      await run()
    } finally {
      for (const node of [1, 2]) await servers.query(node, 'start replica sql_thread')
      await servers.catchUp(0, [1, 2])
    }
  }

  test.for(Object.entries(libraries))(
    '200 of 200 reads after a write are fresh through %s, and replicas serve most',
    async ([, library]) => {
      await using db = await open(10_000)
      const [write, read] = library(db.pool)
      const lanes = Array.from({ length: 10 }, async (_, lane) => {
        for (let id = lane; id < 200; id += 10) {
          await write(id)
          expect(await read(id)).toBe(id)
        }
      })
      await Promise.all(lanes)
      expect((await db.status())[0]!.reads).toBeLessThan(100)
    },
  )

  test('replicas serve the statements that only read', async () => {
    await using db = await open(10_000)
    const replicaReads = async () => (await db.status()).slice(1).reduce((sum, { reads }) => sum + reads, 0)
    for (const text of [...onMariadb.reads, ...onMariadb.others].filter(isValid)) {
      const before = await replicaReads()
      await rows(db.pool, text)
      expect((await replicaReads()) - before, text).toBe(Number(onMariadb.reads.includes(text)))
    }
  })

  test.for(onMariadb.writes.filter(isValid))('the next read sees the write of %s', async (text) => {
    await using db = await open(1)
    await whileReplicasAreStopped(async () => {
      await rows(db.pool, text)
      expect(await rows(db.pool, 'select id from noted')).toHaveLength(1)
    })
  })

  test.for(Object.entries(sessionResets))('a read sees the write after %s', async ([, { pool, reset }]) => {
    await using db = await open(1, { connectionLimit: 1, ...pool })
    await rows(db.pool, 'do 1')
    await reset(db.pool)
    await whileReplicasAreStopped(async () => {
      await rows(db.pool, 'insert into noted values (1, 1)')
      expect(await rows(db.pool, 'select id from noted')).toHaveLength(1)
    })
  })

  test('a writable replica is reported, and receives no writes', async () => {
    const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() }
    const [primary, ...replicas] = servers.urls as [string, ...string[]]
    await servers.query(1, 'set global read_only = 0')
    try {
      await using db = newDure({ logger }).databases({ kind: 'mysql', primary, replicas })
      expect(await rows(db.primary, 'select @@server_id as id')).toEqual([{ id: 1 }])
      await expect
        .poll(() => logger.warn.mock.calls.map(([{ event }]) => event))
        .toEqual(['replica-writable'])
    } finally {
      await servers.query(1, 'set global read_only = 1')
    }
  })

  test('the warnings of a write are kept, and a read sees an implicit commit', async () => {
    await using db = await open(1, { typeCast: false })
    await whileReplicasAreStopped(async () => {
      const connection = await db.pool.promise().getConnection()
      for (const text of ['begin', 'insert into noted values (1, 1)', 'check table noted'])
        await connection.query(text)
      expect(await rows(db.pool, 'select id from noted')).toHaveLength(1)
      await connection.query("insert ignore into noted values (2, 'two')")
      expect((await connection.query('show warnings'))[0]).toHaveLength(1)
      connection.release()
      expect(await rows(db.pool, 'select id from noted')).toHaveLength(2)
    })
  })

  test('dure database status shows the roles', async () => {
    const { stdout } = await runInProcess(['database', 'status', ...servers.urls])
    expect(stdout.match(/primary|replica/g)).toEqual(['primary', 'replica', 'replica'])
  })

  test('shards, two-phase commit and the wrong kind are refused', async () => {
    const [dure, url] = [newDure(), servers.urls[0]!]
    const refusal = (message: RegExp) => ({ code: 'unsupported', message: expect.stringMatching(message) })
    expect(() => dure.databases({ kind: 'mysql', shards: { a: url } } as never)).toThrow('shards work on')
    await using shards = dure.databases({ kind: 'mariadb', shards: { a: url } })
    await expect(rows(shards.on(1).pool, 'select 1')).rejects.toMatchObject(refusal(/shards do not work/))
    await using wrongKind = dure.databases({ kind: 'mariadb', primary: url })
    await expect(rows(wrongKind.pool, 'select 1')).rejects.toMatchObject(refusal(/kind: 'mysql'/))
    await using both = dure.databases({ a: mariadb(url), b: mariadb(url) })
    await expect(both.transact(({ a }) => a.query('insert into noted values (1, 1)'))).rejects.toMatchObject(
      refusal(/is MySQL \d.*need MariaDB/),
    )
    expect(await servers.query(0, 'select id from app.noted')).toEqual([])
  })

  test('a server whose positions cannot be compared is refused', async () => {
    await servers.query(0, 'set global replica_preserve_commit_order = OFF')
    try {
      await using db = newDure().databases({ kind: 'mysql', primary: servers.urls[0]! })
      await expect(rows(db.pool, 'select 1')).rejects.toMatchObject({
        code: 'unsupported',
        message: expect.stringContaining('replica_preserve_commit_order'),
      })
    } finally {
      await servers.query(0, 'set global replica_preserve_commit_order = ON')
    }
  })

  test('after a switchover and a switchback, the next write finds the new primary', async () => {
    await using db = await open(50)
    await rows(db.pool, 'do 1')
    for (const [from, to] of [
      [0, 1],
      [1, 0],
    ] as const) {
      await servers.query(from, 'set global read_only = 1')
      await servers.catchUp(from, [to, 2])
      await servers.promote(to, [from, 2])
      await rows(db.pool, `insert into noted values (${from}, 0)`)
      expect(await rows(db.pool, 'select id from noted')).toHaveLength(from + 1)
    }
  })

  test('a replica that has a write which the failover lost is excluded', async () => {
    await using db = await open(50)
    await servers.query(1, 'stop replica')
    await rows(db.pool, 'insert into noted values (1, 1)')
    await servers.catchUp(0, [2])
    await servers.kill(0)
    await servers.promote(1, [])
    await expect.poll(() => rows(db.pool, 'select id from noted')).toEqual([])
    await rows(db.pool, 'insert into noted values (2, 2)')
    for (let i = 0; i < 20; i++) expect(await rows(db.pool, 'select id from noted')).toEqual([{ id: 2 }])
    await expect
      .poll(() => db.status())
      .toMatchObject([{ leftOut: 'away' }, { role: 'primary' }, { leftOut: 'another-epoch' }])
  })
})
