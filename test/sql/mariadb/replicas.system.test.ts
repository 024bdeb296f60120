import { once } from 'node:events'
import { CompiledQuery, Kysely, MysqlDialect, type MysqlDialectConfig, sql } from 'kysely'
import type { Pool, RowDataPacket } from 'mysql2'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { Dure } from '../../../src/app/dure.ts'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { internal } from '../../../src/foundation/internal.ts'
import { ReferenceModel } from '../../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../src/ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../../src/runtime/node/node-time.ts'
import { SqlSession } from '../../../src/sql/replicas/sql-sessions.ts'
import { TcpDoor } from '../../support/servers/tcp-door.ts'
import { addAdministrator, catchUp, type Servers, tested } from '../../support/servers/tested-server.ts'
import { newDure } from '../shard-servers.ts'
import { onMariadb } from '../statements.ts'
import { libraries, sessionResets } from './mysql2-clients.ts'

const { clock, timer } = nodeTime
const dure = new Dure(new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })))

const { kind, isMysql } = tested
/** MySQL has no `returning` or `begin not atomic`, and its `values` needs `row`. */
const isValid = (text: string): boolean =>
  !isMysql || !/returning|^values|not atomic|execute immediate/.test(text)

describe.runIf(tested.isInstalled())(`a ${tested.name} with replicas`, { timeout: 120_000 }, () => {
  let servers: Servers
  beforeAll(async () => {
    servers = await tested.start({ replicas: 2 })
    await addAdministrator(servers)
    await servers.query('1', 'create table app.noted (id int primary key, value int not null)')
  }, 120_000)
  afterAll(() => servers?.close())

  const open = (waitMs = 10_000) => {
    const [primary, ...replicas] = servers.urls as [string, ...string[]]
    // Long enough for a healthy replica to respond even on a busy machine.
    return dure.databases({ kind, primary, replicas, waitMs })
  }

  test.for(Object.entries(libraries))(
    '500 of 500 reads after a write are fresh through %s, and replicas serve most of them',
    async ([, library]) => {
      await servers.query('1', 'truncate app.noted')
      await using db = open()
      const [write, read] = library(db.pool)
      const lanes = Array.from({ length: 10 }, async (_, lane) => {
        let fresh = 0
        for (let id = lane; id < 500; id += 10) {
          await write(id)
          if ((await read(id)) === id) fresh++
        }
        return fresh
      })
      expect((await Promise.all(lanes)).reduce((sum, fresh) => sum + fresh)).toBe(500)
      const reads = (await db.status()).map((server) => server.reads)
      expect(reads.reduce((sum, each) => sum + each)).toBe(500)
      expect(reads[0]).toBeLessThan(50)
    },
  )

  test("Kysely's connection hook is reported, and the pool's event configures replicas too", async () => {
    const [primary, ...replicas] = servers.urls as [string, ...string[]]
    const logger = recordingLogger()
    await using logged = newDure({ logger })
    const setting = "set time_zone = '+09:00'"
    const zoneOf = async (config: MysqlDialectConfig) => {
      const kysely = new Kysely({ dialect: new MysqlDialect(config) })
      return (await sql`select timediff(now(), utc_timestamp()) as zone`.execute(kysely)).rows
    }
    await using db = logged.databases({ kind, primary, replicas })
    db.pool.on('connection', (connection) => connection.query(setting))
    await vi.waitFor(async () => {
      expect(await zoneOf({ pool: db.pool })).toEqual([{ zone: '09:00:00' }])
      expect((await db.status()).some(({ role, reads }) => role === 'replica' && reads > 0)).toBe(true)
    }, 30_000)
    expect(logger.events()).not.toContain('reads-pinned-to-primary')
    await zoneOf({
      pool: db.pool,
      onCreateConnection: async (connection) =>
        void (await connection.executeQuery(CompiledQuery.raw(setting))),
    })
    expect(logger.events()).toContain('reads-pinned-to-primary')
  })

  /** Holds back replication, so that a stale read cannot go unnoticed by chance. */
  const whileReplicasStand = async (run: () => Promise<void>) => {
    await Promise.all(['2', '3'].map((node) => servers.query(node, 'stop replica sql_thread')))
    try {
      await run()
    } finally {
      for (const node of ['2', '3']) await servers.query(node, 'start replica sql_thread')
      await catchUp(servers, ['2', '3'])
    }
  }
  const rows = async (pool: Pool, text: string) => (await pool.promise().query<RowDataPacket[]>(text))[0]

  test('the next read sees every kind of write, even while replication is paused', async () => {
    await servers.query('1', 'truncate app.noted')
    await using db = open(50)
    await rows(db.pool, 'select 1')
    await whileReplicasStand(async () => {
      await db.pool.promise().query(`insert into noted values (1, 1) ${isMysql ? '' : 'returning id'}`)
      expect(await rows(db.pool, 'select id from noted')).toEqual([{ id: 1 }])
      const connection = await db.pool.promise().getConnection()
      await connection.beginTransaction()
      await connection.execute('insert into noted values (?, ?)', [2, 2])
      expect((await connection.query('select id from noted'))[0]).toHaveLength(2)
      expect(await rows(db.pool, 'select id from noted')).toHaveLength(1)
      await connection.commit()
      connection.release()
      expect(await rows(db.pool, 'select id from noted')).toHaveLength(2)
    })
  })

  test('the late response to an earlier write does not hide a write whose position is unknown', async () => {
    await servers.query('1', 'truncate app.noted')
    await using db = open(50)
    const blocker = await db.primary.promise().getConnection()
    await blocker.query("do get_lock('late', 100)")
    await servers.query(
      '1',
      "create procedure app.late() begin insert into noted values (1, 1); do get_lock('late', 100); end",
    )
    const earlier = rows(db.pool, 'call late()')
    for (const node of ['2', '3'])
      await expect.poll(() => servers.query(node, 'select id from app.noted')).toHaveLength(1)
    await expect.poll(async () => (await db.status()).filter(({ leftOut }) => leftOut)).toEqual([])
    await whileReplicasStand(async () => {
      await once(db.pool.query('insert into noted values (2, 2)'), 'end')
      blocker.destroy()
      await earlier
      expect(await rows(db.pool, 'select id from noted')).toHaveLength(2)
    })
  })

  test('callbacks, streams, errors and open transactions behave as in mysql2', async () => {
    await servers.query('1', 'truncate app.noted')
    await using db = open()
    const answer = await new Promise((resolve, reject) => {
      db.pool.query('select 7 as seven', (error, found) => (error ? reject(error) : resolve(found)))
    })
    expect(answer).toEqual([{ seven: 7 }])
    const streamed: unknown[] = []
    for await (const row of db.pool.query('select 1 as one union select 2').stream()) streamed.push(row)
    expect(streamed).toEqual([{ one: 1 }, { one: 2 }])
    await expect(rows(db.pool, 'select * from missing')).rejects.toMatchObject({ code: 'ER_NO_SUCH_TABLE' })
    await expect(db.pool.promise().execute('select ?', [undefined as never])).rejects.toThrow('undefined')
    await expect(rows(db.replica, 'delete from noted')).rejects.toThrow(/read.only/i)
    const connection = await db.pool.promise().getConnection()
    await connection.beginTransaction()
    await connection.query('insert into noted values (1, 1)')
    // The transaction was never committed, so the connection's next user must not end up inside it.
    connection.release()
    await db.pool.promise().query('insert into noted values (2, 2)')
    expect(await rows(db.pool, 'select id from noted')).toEqual([{ id: 2 }])
    const { stdout } = await runInProcess(['database', 'status', ...servers.urls])
    expect(stdout).toMatch(/primary +\d+ +0\n/)
    expect(stdout.match(/replica +\d+ +\d+ ms +0\n/g)).toHaveLength(2)
  })

  test('replicas serve the read-only ones of 40 statements, and the next read sees each write', async () => {
    await servers.query(
      '1',
      'create function app.note(id int) returns int deterministic begin insert into noted values (id, id); return id; end',
    )
    await using patient = open()
    const replicaReads = async () =>
      (await patient.status()).slice(1).reduce((sum, { reads }) => sum + reads, 0)
    await expect.poll(async () => (await patient.status()).filter(({ leftOut }) => leftOut)).toEqual([])
    await rows(patient.pool, 'truncate noted')
    for (const text of [...onMariadb.reads, ...onMariadb.others].filter(isValid)) {
      const before = await replicaReads()
      await rows(patient.pool, text)
      expect((await replicaReads()) - before, text).toBe(Number(onMariadb.reads.includes(text)))
    }
    for (const [i, text] of onMariadb.writes.filter(isValid).entries()) {
      // A new session has no earlier writes, so it may read from the replicas.
      await using db = open(1)
      await expect.poll(async () => (await db.status()).filter(({ leftOut }) => leftOut)).toEqual([])
      await whileReplicasStand(async () => {
        await rows(db.pool, text)
        expect(await rows(db.pool, 'select id from noted'), text).toHaveLength(i + 1)
      })
    }
  })

  test.for(Object.entries(sessionResets))('a read sees the write after %s', async ([, { pool, reset }]) => {
    await servers.query('1', 'truncate app.noted')
    const [primary, ...replicas] = servers.urls as [string, ...string[]]
    await using db = dure.databases({
      kind,
      primary,
      replicas,
      waitMs: 1,
      pool: { connectionLimit: 1, ...pool },
    })
    await expect.poll(async () => (await db.status()).filter(({ leftOut }) => leftOut)).toEqual([])
    for (const node of ['2', '3'])
      await expect.poll(() => servers.query(node, 'select id from app.noted')).toEqual([])
    await rows(db.pool, 'do 1')
    await reset(db.pool)
    await whileReplicasStand(async () => {
      await rows(db.pool, 'insert into noted values (1, 1)')
      expect(await rows(db.pool, 'select id from noted')).toHaveLength(1)
    })
  })

  test.skipIf(isMysql)('root, which can read local files, needs its password', async () => {
    await using db = dure.databases({ kind, primary: servers.urls[0]!.replace('app@', 'root@') })
    await expect(rows(db.pool, 'select 1')).rejects.toThrow(/Access denied/)
  })

  test('a replica takes no write from an administrator either, even after a reset', async () => {
    const [primary, replica] = servers.urls.map((url) => url.replace('app@', 'administrator@'))
    const pool = { connectionLimit: 1, resetOnRelease: true }
    await using db = dure.databases({ kind, primary: primary!, replicas: [replica!], pool })
    for (const id of [98, 99])
      await expect(rows(db.replica, `insert into noted values (${id}, 0)`)).rejects.toThrow(/read.only/i)
  })

  test.for(['administrator', 'by_role', 'app'])(
    'a user who can write despite read_only is reported: %s',
    async (user) => {
      if (user === 'by_role') {
        const account = "by_role@'127.0.0.1'"
        for (const text of [
          'create role operators',
          `grant ${isMysql ? 'connection_admin' : 'read_only admin'} on *.* to operators`,
          `create user ${account}`,
          `grant all on app.* to ${account}`,
          `grant ${isMysql ? 'replication client' : 'slave monitor'} on *.* to operators`,
          `grant operators to ${account}`,
          `set default role operators ${isMysql ? 'to' : 'for'} ${account}`,
        ])
          await servers.query('1', text)
      }
      const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() }
      await using logged = newDure({ logger })
      const [primary, ...replicas] = servers.urls.map((url) => url.replace('app@', `${user}@`))
      await using db = logged.databases({ kind, primary: primary!, replicas })
      await db.status()
      await db.status()
      const warning = [
        { event: 'read-only-bypassed' },
        expect.stringContaining(isMysql ? 'super_read_only' : 'Connect as'),
      ]
      expect(logger.warn.mock.calls).toMatchObject(user === 'app' ? [] : [warning])
    },
  )

  test('found_rows() and warnings refer to the previous statement, or are refused', async () => {
    await using db = open()
    const connection = await db.pool.promise().getConnection()
    const total = async () => (await connection.query('select found_rows() as total'))[0]
    const three = 'n from (select 1 as n union select 2 union select 3) numbers'
    await connection.query(`select ${three}`)
    await expect(total()).rejects.toThrow('same transaction')
    await expect(connection.query('show warnings')).rejects.toThrow('same transaction')
    await connection.query("select 'found_rows ()' as warning_count")
    await connection.query(`select sql_calc_found_rows ${three} limit 2`)
    expect(await total()).toEqual([{ total: 3 }])
    await connection.query('select abs(1 / 0)')
    await expect(total()).rejects.toThrow('same transaction')
    expect((await connection.query('show warnings'))[0]).toHaveLength(1)
    connection.release()
  })

  test('in a pool of one connection, a setting affects later reads', async () => {
    const [primary, ...replicas] = servers.urls as [string, ...string[]]
    await using db = dure.databases({ kind, primary, replicas, pool: { connectionLimit: 1 } })
    await expect.poll(async () => (await db.status()).filter(({ leftOut }) => leftOut)).toEqual([])
    await rows(db.pool, "set time_zone = '+09:07'")
    expect(await rows(db.pool, 'select minute(from_unixtime(0)) as n')).toEqual([{ n: 7 }])
  })

  test('a writable replica is reported, and is not the primary while it is disconnected', async () => {
    const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() }
    const model = new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })
    await using logging = new Dure(new ReferenceStore(model), nodeTime, { logger })
    const [primary, ...replicas] = servers.urls as [string, ...string[]]
    await using db = logging.databases({ kind, primary, replicas })
    try {
      await servers.query('2', 'set global read_only = 0')
      await servers.cutOff(['2'])
      await expect.poll(async () => (await db.status()).map(({ role }) => role)).not.toContain('unknown')
      expect(await rows(db.primary, 'select @@server_id as id')).toEqual([{ id: 1 }])
      expect(logger.warn.mock.calls.map(([{ event }]) => event)).toEqual(['replica-diverged'])
    } finally {
      await servers.query('2', 'set global read_only = 1')
      await servers.cutOff([])
    }
  })

  test('the wrong kind is refused', async () => {
    await using db = dure.databases({ kind: isMysql ? 'mariadb' : 'mysql', primary: servers.urls[0]! })
    await expect(rows(db.pool, 'select 1')).rejects.toMatchObject({
      code: 'unsupported',
      message: expect.stringContaining(`use kind: '${kind}'`),
    })
  })

  test('after a write whose response was lost, the next read shows whether it committed', async () => {
    await servers.query('1', 'truncate app.noted')
    await using door = await TcpDoor.before(new URL(servers.urls[0]!).host)
    await using db = dure.databases({
      kind,
      primary: `mariadb://app@${door.endpoint}/app`,
      replicas: servers.urls.slice(1),
    })
    await rows(db.pool, 'insert into noted values (1, 1)')
    await whileReplicasStand(async () => {
      door.swallowAnswers()
      const writing = rows(db.pool, 'insert into noted values (2, 2)').catch((error: Error) => error)
      await expect.poll(() => servers.query('1', 'select id from app.noted')).toHaveLength(2)
      door.answerAgain()
      expect(await writing).toBeInstanceOf(Error)
      expect(await rows(db.pool, 'select id from noted')).toHaveLength(2)
    })
  })

  test('a select whose response was lost is repeated only if its function does not write', async () => {
    await using door = await TcpDoor.before(new URL(servers.urls[0]!).host)
    await using db = dure.databases({ kind, primary: `mariadb://app@${door.endpoint}/app` })
    await servers.query('1', 'create table app.drawn (id int)')
    await servers.query(
      '1',
      'create function app.draw() returns int deterministic begin insert into drawn values (1); return 1; end',
    )
    await rows(db.pool, 'select 1')
    door.swallowAnswers()
    const drawing = rows(db.pool, 'select draw()').catch((error: Error) => error)
    const counting = rows(db.pool, 'select count(*) as n from drawn')
    await expect.poll(() => servers.query('1', 'select id from app.drawn')).toHaveLength(1)
    door.answerAgain()
    expect(await drawing).toBeInstanceOf(Error)
    expect(await counting).toHaveLength(1)
    expect(await servers.query('1', 'select id from app.drawn')).toHaveLength(1)
  })

  test('a write to another primary with the same database name does not hide a write to this one', async () => {
    await servers.query('1', 'truncate app.noted')
    await using apart = await tested.start()
    await using other = dure.databases({ kind, primary: apart.urls[0]! })
    await using db = open(50)
    await expect.poll(async () => (await db.status()).filter(({ leftOut }) => leftOut)).toEqual([])
    await whileReplicasStand(() =>
      dure[internal].databases.sessions.run(new SqlSession(), async () => {
        // Without a callback, Dure does not learn the position of the write.
        await once(db.pool.query('insert into noted values (7, 7)'), 'end')
        await rows(other.pool, 'create table elsewhere (id int)')
        expect(await rows(db.pool, 'select id from noted')).toEqual([{ id: 7 }])
      }),
    )
  })

  test('after a switchover, the next write finds the new primary', async () => {
    await using db = open(50)
    await rows(db.pool, 'truncate noted')
    for (const [i, node] of ['2', '1'].entries()) {
      await servers.promote(node)
      await rows(db.pool, `insert into noted values (${i}, 0)`)
      expect(await rows(db.pool, 'select id from noted')).toHaveLength(i + 1)
    }
  })

  test('a procedure is called on the new primary after a switchover', async () => {
    await using db = open(50)
    await rows(db.pool, 'truncate noted')
    await rows(db.pool, 'create procedure note(id int) insert into noted values (id, 0)')
    for (const [i, node] of ['2', '1'].entries()) {
      await servers.promote(node)
      await rows(db.pool, `call note(${i})`)
      expect(await rows(db.pool, 'select id from noted')).toHaveLength(i + 1)
    }
  })

  const HALF = 'insert into once values (1); start transaction read only; delete from once; commit;'
  test.for(
    [
      HALF,
      `begin not atomic ${HALF} end`,
      'CALL half()',
      "execute immediate concat('ca', 'll half()')",
    ].filter(isValid),
  )('a read-only error does not repeat what has committed: %s', async (text) => {
    const pool = { multipleStatements: true }
    await using db = dure.databases({ kind, primary: servers.urls[0]!, pool })
    await rows(db.pool, 'drop table if exists once; create table once (id int)')
    await rows(db.pool, `drop procedure if exists half; create procedure half() begin ${HALF} end`)
    await expect(rows(db.pool, text)).rejects.toThrow(/read.only/i)
    expect(await rows(db.pool, 'select id from once')).toHaveLength(1)
  })

  test('a replica that has a write which the failover lost is excluded, and reads and writes continue', async () => {
    await servers.query('1', 'truncate app.noted')
    await using db = open(50)
    await db.pool.promise().query('insert into noted values (1, 1)')
    expect(await rows(db.pool, 'select id from noted')).toHaveLength(1)
    await expect
      .poll(() => servers.query('2', 'select id, value from app.noted'))
      .toEqual([{ id: 1, value: 1 }])
    // The second server never receives the writes that the third one does.
    await servers.query('2', 'stop replica')
    await db.pool.promise().query('insert into noted values (2, 2)')
    expect(await rows(db.pool, 'select id from noted')).toHaveLength(2)
    await expect.poll(() => servers.query('3', 'select id from app.noted')).toHaveLength(2)
    await servers.kill('1')
    await servers.query('3', 'stop replica')
    for (const text of ['reset replica all', 'set global read_only = 0']) await servers.query('2', text)
    await expect.poll(() => rows(db.pool, 'select id from noted')).toEqual([{ id: 1 }])
    for (let i = 0; i < 20; i++) expect(await rows(db.pool, 'select id from noted')).toEqual([{ id: 1 }])
    await db.pool.promise().query('insert into noted values (3, 3)')
    for (let i = 0; i < 20; i++) expect(await rows(db.pool, 'select id from noted')).toHaveLength(2)
    await expect
      .poll(() => db.status())
      .toMatchObject([{ leftOut: 'away' }, { role: 'primary' }, { leftOut: 'another-epoch' }])
  })
})
