import mysql2 from 'mysql2/promise'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { postgres as database, mariadb, mysql } from '../../../src/entries/databases.ts'
import { open } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import type { JoinableDatabase } from '../../../src/ports/sql/sql-database.ts'
import { PostgresServer } from '../../support/servers/postgres-server.ts'
import { TcpDoor } from '../../support/servers/tcp-door.ts'
import { addAdministrator, catchUp, type Servers, tested } from '../../support/servers/tested-server.ts'

const bankAt = tested.isMysql ? mysql : mariadb

describe.runIf(tested.isInstalled())(
  `a transaction over a PostgreSQL and a ${tested.name}`,
  { timeout: 120_000 },
  () => {
    const server = new PostgresServer()
    let servers: Servers
    let shop: pg.Client
    let bank: mysql2.Pool
    beforeAll(async () => {
      ;[servers] = await Promise.all([tested.start({ replicas: 1 }), server.start()])
      await addAdministrator(servers)
      shop = new pg.Client(server.url)
      await shop.connect()
      bank = mysql2.createPool(servers.urls[0]!)
      bank.pool.on('connection', (connection) => connection.on('error', () => undefined))
      await shop.query('create table orders (id text primary key)')
      await bank.query('create table payments (id varchar(40) primary key)')
    }, 120_000)
    afterAll(async () => {
      await Promise.allSettled([shop?.end(), bank?.end()])
      await Promise.all([servers?.close(), server[Symbol.asyncDispose]()])
    })

    const engine = () => postgres({ url: server.url })
    const bankUrl = () => servers.urls[0]!
    const joined = (dure: Awaited<ReturnType<typeof open>>, own = bankAt(bankUrl())) =>
      dure.databases({ shop: database(server.url), bank: own })
    const pay = (both: ReturnType<typeof joined>, id: string) =>
      both.transact(async ({ shop, bank }) => {
        await shop.query('insert into orders values ($1)', [id])
        return (await bank.query('insert into payments values (?)', [id])).rowCount
      })
    const rowsOf = async (text: string, values: unknown[] = []) =>
      (await bank.query<mysql2.RowDataPacket[]>(text, values))[0]
    const found = async (id: string) => [
      (await shop.query('select from orders where id = $1', [id])).rowCount,
      (await rowsOf('select id from payments where id = ?', [id])).length,
    ]
    const poolWith = (setting: string) => {
      const pool = mysql2.createPool(bankUrl().replace('app@', 'administrator@'))
      pool.pool.on('connection', (connection) => connection.query(setting))
      onTestFinished(() => pool.end())
      return pool
    }
    const pendingCount = async () =>
      (await shop.query('select from pg_prepared_xacts')).rowCount! + (await rowsOf('xa recover')).length

    test('connections use TLS if the server offers it, unless the URL has ssl=false', async () => {
      await using dure = await open({ engine: engine() })
      const text = `show session status like 'Ssl_cipher'`
      const [variable] = await rowsOf(`show variables like 'have_ssl'`)
      const offersTls = tested.isMysql || variable!.Value === 'YES'
      for (const [query, isEncrypted] of [
        ['', offersTls],
        ['?ssl=false', false],
      ] as const) {
        await using both = joined(dure, bankAt(bankUrl() + query))
        const { rows } = await both.transact(({ bank }) => bank.query(text, []))
        expect(rows[0]!.Value !== '', query).toBe(isEncrypted)
        await using routed = dure.databases({ kind: tested.kind, primary: bankUrl() + query })
        const [[status]] = await routed.primary.promise().query<mysql2.RowDataPacket[]>(text)
        expect(status!.Value !== '', query).toBe(isEncrypted)
      }
    })

    test('both databases commit or neither does, whether the function or a database fails', async () => {
      await using dure = await open({ engine: engine() })
      await using both = joined(dure)
      expect(await pay(both, 'a')).toBe(1)
      expect(await found('a')).toEqual([1, 1])
      await bank.query("insert into payments values ('b')")
      await expect(pay(both, 'b')).rejects.toHaveProperty(
        'stack',
        expect.stringMatching(/Duplicate entry.*two-phase\.system\.test/s),
      )
      expect(await found('b')).toEqual([0, 1])
      // A statement that causes an implicit commit.
      const definition = both.transact(async ({ shop, bank }) => {
        await shop.query('insert into orders values ($1)', ['c'])
        await bank.query('create table other (id int)')
      })
      await expect(definition).rejects.toThrow('XAER_RMFAIL')
      expect(await found('c')).toEqual([0, 0])
      expect(await pendingCount()).toBe(0)
    })

    test('an insert returns its insertId, and a cast keeps arithmetic exact', async () => {
      await bank.query(
        'create table ledger (id int auto_increment primary key, won bigint) auto_increment = 7',
      )
      await using dure = await open({ engine: engine() })
      await using both = joined(dure)
      const { insertId } = await both.transact(async ({ bank }) => {
        const inserted = await bank.query('insert into ledger (won) values (9007199254740993)')
        await bank.query('update ledger set won = won + cast(? as signed)', [2])
        return inserted
      })
      expect(insertId).toBe(7)
      expect(await rowsOf('select concat(won) as won from ledger')).toEqual([{ won: '9007199254740995' }])
    })

    test('a replicated pool sees a commit that was made through a URL', async () => {
      await using dure = await open({ engine: engine() })
      const replicated = () =>
        dure.databases({ kind: tested.kind, primary: bankUrl(), replicas: [servers.urls[1]!] })
      await using used = replicated()
      await using unused = replicated()
      await using both = joined(dure)
      const read = async ({ pool }: typeof used) =>
        (await pool.promise().query("select id from payments where id = 'seen'"))[0]
      await expect
        .poll(() => read(used).then(async () => (await used.status())[1]!.reads), { timeout: 30_000 })
        .toBeGreaterThan(0)
      await servers.query('2', 'stop replica sql_thread')
      try {
        await pay(both, 'seen')
        for (const db of [used, unused, used, unused]) expect(await read(db)).toHaveLength(1)
      } finally {
        await servers.query('2', 'start replica sql_thread')
      }
    })

    test('a replicated pool takes part, and sees the commit', async () => {
      await using dure = await open({ engine: engine() })
      await using db = dure.databases({ kind: tested.kind, primary: bankUrl(), replicas: [servers.urls[1]!] })
      await using both = joined(dure, bankAt(db.pool))
      await catchUp(servers, ['2'])
      await servers.cutOff(['2'])
      onTestFinished(() => servers.cutOff([]))
      await pay(both, 'routed')
      expect((await db.pool.promise().query("select id from payments where id = 'routed'"))[0]).toHaveLength(
        1,
      )
    })

    test('a pool without autocommit commits, and so does an unused branch', async () => {
      await using dure = await open({ engine: engine() })
      await using both = joined(dure, bankAt(poolWith('set autocommit = 0')))
      await both.transact(({ shop }) => shop.query('select 1'))
      await pay(both, 'manual')
      expect([await found('manual'), await pendingCount()]).toEqual([[1, 1], 0])
    })

    test('an array is refused as a list, and accepted as JSON', async () => {
      await using dure = await open({ engine: engine() })
      await using both = joined(dure)
      const run = (text: string) => both.transact(({ bank }) => bank.query(text, ['a', ['a', 'b']]))
      await expect(run('select ? not in (?)')).rejects.toThrow('value 2 is an array')
      await expect(run('select 1 not in (lower(?), ?)')).rejects.toThrow('value 2 is an array')
      expect((await run("select 1 from dual where 'a' in (?) and json_length(?) = 2")).rowCount).toBe(1)
    })

    test('the caller may reuse its values while statements wait', async () => {
      await using dure = await open({ engine: engine() })
      await using both = joined(dure)
      const values = [0]
      const results = await both.transact(({ shop, bank }) =>
        Promise.all(
          [1, 2, 3].flatMap((n) => [
            shop.query('select $1::int as n', values.fill(n)),
            bank.query('select ? as n', values),
          ]),
        ),
      )
      expect(results.flatMap(({ rows }) => rows)).toEqual([1, 1, 2, 2, 3, 3].map((n) => ({ n })))
    })

    test.for(['MyISAM', tested.isMysql ? 'MEMORY' : 'Aria', 'InnoDB'])(
      'a rollback is logged if it leaves writes in %s',
      async (kind) => {
        await bank.query(`create table in_${kind} (id int) engine = ${kind}`)
        const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() }
        await using dure = await open({ engine: engine(), logger })
        await using both = joined(dure)
        for (const failure of ['function', 'shop', 'bank'] as const) {
          const failed = both.transact(async (databases) => {
            await databases.bank.query(`insert into in_${kind} values (1)`)
            if (failure === 'function') await databases.bank.query('select missing')
            else await Promise.allSettled([databases[failure].query('commit')])
          })
          await expect(failed).rejects.toThrow()
        }
        const logged = logger.warn.mock.calls.filter(([{ event }]) => event === 'rollback-incomplete')
        expect([logged.length, (await rowsOf(`select id from in_${kind}`)).length]).toEqual(
          kind === 'InnoDB' ? [0, 0] : [3, 3],
        )
      },
    )

    test('the rollback of a prepared branch reports the writes that it leaves', async () => {
      await bank.query('create table kept (id int) engine = MyISAM')
      const { branches, close } = bankAt(bankUrl())
      const onIncompleteRollback = vi.fn()
      const branch = await branches.begin('dure-kept', onIncompleteRollback)
      await branch.sql.query('insert into kept values (1)')
      await branch.sql.query("insert into payments values ('kept')")
      await branch.prepare()
      await branches.finish('dure-kept', 'rollback').finally(close)
      expect(onIncompleteRollback).toHaveBeenCalledOnce()
    })

    test('an inner rollback changes nothing, even if its error is caught', async () => {
      await using dure = await open({ engine: engine() })
      await using both = joined(dure)
      const paid = both.transact(async ({ bank }) => {
        const insert = "insert into payments values ('inner')"
        await bank.query(tested.isMysql ? insert : `begin not atomic ${insert}; end`)
        await bank.query('select /*+ hint */ case when 1 then 1\nend')
        await Promise.allSettled([bank.query('# orm\nROLLBACK')])
      })
      await expect(paid).rejects.toThrow('that Dure manages')
      expect([await found('inner'), await pendingCount()]).toEqual([[0, 0], 0])
    })

    test.each(['its own', "the application's", 'a routed'])(
      'a transaction on %s pool keeps at most 100 prepared statements',
      async (owner) => {
        await using dure = await open({ engine: engine() })
        const routed = () => dure.databases({ kind: tested.kind, primary: bankUrl() }).pool
        const given = owner === 'a routed' ? routed() : owner === 'its own' ? bankUrl() : poolWith('do 0')
        await using both = joined(dure, bankAt(given))
        const held = await both.transact(async ({ bank }) => {
          const select = async (n: number) => (await bank.query(`select ? + ${n} as n`, [1])).rows[0]!.n
          const numbers = Array.from({ length: 250 }, (_, n) => n % 150)
          expect(await Promise.all(numbers.map(select))).toEqual(numbers.map((n) => n + 1))
          for (const n of numbers) expect(await select(n)).toBe(n + 1)
          const { rows } = await bank.query(
            "show session status where variable_name in ('Com_stmt_close', 'Com_stmt_prepare')",
          )
          return Number(rows[1]!.Value) - Number(rows[0]!.Value)
        })
        expect(held).toBe(100)
      },
    )

    test('a missing branch does not count as committed', async () => {
      await using dure = await open({ engine: postgres({ url: server.url, schema: 'missing' }) })
      const own = bankAt(bankUrl())
      const finish: typeof own.branches.finish = (id, ...rest) =>
        own.branches.finish(id, 'rollback').then(() => own.branches.finish(id, ...rest))
      await using both = joined(dure, { ...own, branches: { ...own.branches, finish } })
      await expect(pay(both, 'vanished')).rejects.toMatchObject({
        outcome: 'unknown',
        message: expect.stringContaining('cannot confirm'),
      })
    })

    test('the identity of a server distinguishes its instance from its address', async () => {
      const identityAt = async (url: string) => {
        const { branches, close } = bankAt(url)
        return branches.identity!().finally(close)
      }
      const { host } = new URL(bankUrl())
      await using door = await TcpDoor.before(host)
      const own = await identityAt(bankUrl())
      const proxied = await identityAt(bankUrl().replace(host, door.endpoint))
      expect([proxied.instance === own.instance, proxied.location === own.location]).toEqual([true, false])
      expect(await identityAt(bankUrl())).toEqual(own)
    })

    test('another connection can finish a branch, even a read-only one, only after its own connection has closed', async () => {
      const pool = poolWith(tested.isMysql ? 'set xa_detach_on_prepare = off' : 'do 0')
      const [own, other] = [bankAt(pool), bankAt(bankUrl())]
      const branch = await own.branches.begin('dure-reader')
      await branch.sql.query('select * from payments')
      const [connection] = (await branch.sql.query('select connection_id() as id')).rows
      await branch.prepare()
      const finish = () => other.branches.finish('dure-reader', 'commit')
      await expect(finish()).rejects.toThrow('is still open')
      await servers.query('1', `kill ${connection!.id}`)
      await expect.poll(() => finish().then(() => 'done', String)).toBe('done')
      expect(await pendingCount()).toBe(0)
      await Promise.all([own.close(), other.close()])
    })

    test('a branch is finished while all connections of the pool wait for its locks', async () => {
      const insert = "insert into payments values ('hot')"
      const dead = await mysql2.createConnection({ uri: bankUrl(), multipleStatements: true })
      await dead.query(`xa start 'orphan'; ${insert}; xa end 'orphan'; xa prepare 'orphan'`)
      await dead.end()
      const alive = (ids: number[]) =>
        rowsOf('select id from information_schema.processlist where id in (?)', [ids])
      await expect.poll(() => alive([dead.threadId])).toEqual([])
      const pool = mysql2.createPool({ uri: bankUrl(), connectionLimit: 1 })
      const opened: number[] = []
      pool.pool.on('connection', ({ threadId }) => opened.push(threadId))
      const blocked = pool.query(insert)
      const { branches } = bankAt(pool)
      expect(await branches.prepared('orphan')).toEqual(['orphan'])
      await branches.finish('orphan', 'rollback')
      await blocked
      await pool.end()
      expect(opened).toHaveLength(3)
      await expect.poll(() => alive(opened)).toEqual([])
    })

    test('a deadlock rolls back the whole transaction, even if the function catches the error', async () => {
      await using dure = await open({ engine: engine() })
      await using both = joined(dure)
      await bank.query("insert into payments values ('x'), ('y')")
      const other = await bank.getConnection()
      await other.beginTransaction()
      // The transaction with fewer changes is rolled back.
      await other.query("insert into payments values ('1'), ('2'), ('3'), ('4')")
      await other.query("select * from payments where id = 'y' for update")
      const swallowed = both.transact(async ({ shop, bank }) => {
        await shop.query("insert into orders values ('d')")
        await bank.query("insert into payments values ('d')")
        await bank.query("select * from payments where id = 'x' for update")
        const theirs = other.query("select * from payments where id = 'x' for update")
        await bank.query("select * from payments where id = 'y' for update").catch(() => undefined)
        await theirs
        await Promise.allSettled([bank.query("insert into payments values ('d')")])
      })
      await expect(swallowed).rejects.toThrow(
        `${tested.name} rolled the transaction back, because a statement deadlocked`,
      )
      await other.rollback()
      other.release()
      expect(await found('d')).toEqual([0, 0])
      expect(await pendingCount()).toBe(0)
    })

    test.for([
      ['xa start', 0],
      ['xa end', 0],
      ['xa prepare', 0],
      ['xa commit', 1],
    ] as const)(
      'the databases agree if the server is killed before its response to %s arrives',
      async ([step, count]) => {
        const id = step.replace(' ', '_')
        const { host } = new URL(bankUrl())
        await using door = await TcpDoor.before(host)
        await using dure = await open({
          engine: postgres({ url: server.url, schema: id }),
        })
        // The proxy must be able to read the statements.
        await using both = joined(dure, bankAt(`${bankUrl().replace(host, door.endpoint)}?ssl=false`))
        await pay(both, `before ${id}`)
        door.swallowAnswersTo((request) => request.includes(step))
        const paid = pay(both, id).catch(String)
        await expect.poll(() => door.hasSwallowed).toBe(true)
        // The dropped response may have been one to recovery, so wait for the commit itself.
        await expect.poll(() => found(id)).toEqual([count, count])
        await catchUp(servers, ['2'])
        await servers.kill('1')
        door.answerAgain()
        await servers.start('1')
        expect(await paid).toEqual(count === 1 ? 1 : expect.stringContaining(`${tested.name}: `))
        await expect.poll(pendingCount, { timeout: 40_000 }).toBe(0)
        expect(await found(id)).toEqual([count, count])
      },
    )

    /** The coordinator's process crashes after the prepare, or after the decision. */
    const dying = (when: 'prepare' | 'finish'): JoinableDatabase => {
      const bank = bankAt(bankUrl())
      const never = new Promise<never>(() => {})
      const begin = async (id: string) => {
        const branch = await bank.branches.begin(id)
        return when === 'finish' ? branch : { ...branch, prepare: () => branch.prepare().then(() => never) }
      }
      const finish = () => never
      return { ...bank, branches: { ...bank.branches, begin, finish } }
    }

    test.each([
      ['prepare', [0, 0]],
      ['finish', [1, 1]],
    ] as const)(
      'after a crash before %s and a server restart, dure database pending --finish resolves the transaction',
      async (when, expected) => {
        const first = await open({ engine: engine() })
        void pay(joined(first, dying(when)), when).catch(() => undefined)
        // The transaction is prepared in both databases, or already committed in the first.
        const isThere = async () =>
          when === 'prepare' ? (await pendingCount()) === 2 : (await found(when))[0] === 1
        await expect.poll(isThere).toBe(true)
        await first.store.close({ timeoutMs: 0 })
        await servers.kill('1')
        await servers.start('1')
        expect((await rowsOf('xa recover')).length).toBe(1)

        const command = [
          '--postgres',
          server.url,
          'database',
          'pending',
          `shop=${server.url}`,
          `bank=${bankUrl()}`,
        ]
        const state = when === 'prepare' ? 'never decided: will roll back' : 'committed: the remaining'
        await expect
          .poll(async () => (await runInProcess(command)).stdout, { timeout: 40_000 })
          .toContain(state)
        const { stderr } = await runInProcess([...command, '--finish'])
        expect(stderr).toMatch(/finished (1|2) of \1/)
        expect(await pendingCount()).toBe(0)
        expect(await found(when)).toEqual(expected)

        // The replica kept up across the crash: it has the same rows, and no prepared transactions.
        await bank.query('insert into payments values (?)', [`after ${when}`])
        const all = `select id from ${new URL(bankUrl()).pathname.slice(1)}.payments order by id`
        await expect.poll(() => servers.query('2', all)).toEqual(await rowsOf(all))
        await expect.poll(() => servers.query('2', 'xa recover')).toEqual([])
      },
    )
  },
)
