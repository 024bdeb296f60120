import type { Pool, RowDataPacket } from 'mysql2'
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest'
import { recordingLogger } from '../../../../src/blocks/core/testing/recording-logger.ts'
import { runInProcess } from '../../../../src/cli/testing/run-in-process.ts'
import { mariadb, mysql } from '../../../../src/entries/databases.ts'
import { catchUp, type Servers, testedMysql } from '../../../support/servers/tested-server.ts'
import { newDure } from '../../shard-servers.ts'

const rows = async (pool: Pool, text: string) => (await pool.promise().query<RowDataPacket[]>(text))[0]

describe.runIf(testedMysql.isInstalled())('where MySQL differs from MariaDB', { timeout: 120_000 }, () => {
  let servers: Servers
  beforeAll(async () => {
    servers = await testedMysql.start({ replicas: 1 })
    await servers.query('1', 'create table app.noted (id int primary key, value int not null)')
  }, 400_000)
  afterAll(() => servers?.close())
  beforeEach(async () => {
    await servers.query('1', 'truncate app.noted')
    await catchUp(servers, ['2'])
  }, 120_000)

  const options = (user = 'app') => {
    const [primary, ...replicas] = servers.urls.map((url) => url.replace('app@', `${user}@`))
    return { primary: primary!, replicas }
  }

  test('the warnings of a write are kept, and a read sees an implicit commit', async () => {
    await using db = newDure().databases({
      kind: 'mysql',
      ...options(),
      waitMs: 1,
      pool: { typeCast: false },
    })
    await expect.poll(async () => (await db.status())[1]!.leftOut).toBeUndefined()
    await servers.cutOff(['2'])
    onTestFinished(() => servers.cutOff([]))
    const connection = await db.pool.promise().getConnection()
    for (const text of ['begin', 'insert into noted values (1, 1)', 'check table noted'])
      await connection.query(text)
    expect(await rows(db.pool, 'select id from noted')).toHaveLength(1)
    await connection.query("insert ignore into noted values (2, 'two')")
    expect((await connection.query('show warnings'))[0]).toHaveLength(1)
    connection.release()
    expect(await rows(db.pool, 'select id from noted')).toHaveLength(2)
  })

  test('a server whose positions cannot be compared is refused', async () => {
    await servers.query('1', 'set global replica_preserve_commit_order = OFF')
    try {
      await using db = newDure().databases({ kind: 'mysql', primary: servers.urls[0]! })
      await expect(rows(db.pool, 'select 1')).rejects.toMatchObject({
        code: 'unsupported',
        message: expect.stringContaining('replica_preserve_commit_order'),
      })
    } finally {
      await servers.query('1', 'set global replica_preserve_commit_order = ON')
    }
  })

  test('a replica with an errant transaction is reported, and the remedy restores it', async () => {
    const logger = recordingLogger()
    await using db = newDure({ logger }).databases({ kind: 'mysql', ...options() })
    await servers.query('2', 'flush privileges')
    const { problem } = (await db.status())[1]!
    expect(logger.events()).toEqual(['replica-diverged'])
    const { stdout } = await runInProcess(['database', 'status', ...servers.urls])
    expect(stdout).toContain('serves no reads; it has transactions that the primary lacks')
    await servers.query('1', `set gtid_next = '${problem!.split(/[()]/)[1]}'; begin; commit`)
    await expect
      .poll(() => rows(db.pool, 'select id from noted').then(async () => (await db.status())[1]!.reads))
      .toBeGreaterThan(0)
  })

  test("a switchover with super_read_only keeps an administrator's writes", async () => {
    await using db = newDure({ logger: recordingLogger() }).databases({ kind: 'mysql', ...options('root') })
    await rows(db.pool, 'insert into noted values (1, 1)')
    await servers.query('1', 'set global super_read_only = 1')
    await servers.promote('2')
    onTestFinished(() => servers.promote('1'))
    await rows(db.pool, 'insert into noted values (2, 2)')
    expect(await servers.query('2', 'select id from app.noted')).toHaveLength(2)
  })

  test('a user without XA_RECOVER_ADMIN is refused with a statement that admits it', async () => {
    await servers.query('1', "create user plain@'127.0.0.1'; grant all on app.* to plain@'127.0.0.1'")
    const { primary } = options('plain')
    await using dure = newDure({ logger: recordingLogger() })
    // The server is detected, whichever function names it.
    await using both = dure.databases({ a: mariadb(primary), b: mysql(primary) })
    const insert = () => both.transact(({ a }) => a.query('insert into noted values (1, 1)'))
    const grant = "grant XA_RECOVER_ADMIN on *.* to 'plain'@'127.0.0.1'"
    await expect(insert()).rejects.toMatchObject({
      code: 'unsupported',
      message: expect.stringContaining(grant),
    })
    const { branches, close } = mysql(primary)
    await expect(branches.prepared('').finally(close)).rejects.toThrow(grant)
    await servers.query('1', grant)
    expect((await insert()).rowCount).toBe(1)
  })

  test.for(['1', '2'])(
    'a detached branch is committed by another connection, with server %s as the primary',
    async (node) => {
      const [own, other] = [mysql(servers.urls[0]!), mysql(servers.urls[Number(node) - 1]!)]
      const branch = await own.branches.begin('detached')
      await branch.sql.query('insert into noted values (1, 1)')
      await branch.prepare()
      await servers.promote(node)
      await other.branches.finish('detached', 'commit')
      await catchUp(servers, servers.nodes)
      for (const each of servers.nodes)
        expect(await servers.query(each, 'select id from app.noted')).toHaveLength(1)
      await Promise.all([own.close(), other.close()])
    },
  )
})
