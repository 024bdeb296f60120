import { setTimeout as pause } from 'node:timers/promises'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import type { Dure } from '../../../src/entries/index.ts'
import { text, utf8 } from '../../../src/foundation/bytes.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import { ask } from '../../support/servers/ask.ts'
import { requirePooler, startPooler } from '../../support/servers/pooler.ts'
import { connect, createDatabase, openOn } from '../../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'
import { isLong } from '../../support/size.ts'

const POLL = { timeout: 30_000, interval: 10 }
const PATIENT = { timeoutMs: 60_000 }
const LOCK = "hashtextextended('dure dure', 0)"

describe.runIf(requirePostgres())('group commit on PostgreSQL', { timeout: 120_000 }, () => {
  const server = new PostgresServer()
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  async function openClients(url: string, count: number): Promise<Dure[]> {
    const clients = await Promise.all(Array.from({ length: count }, () => openOn(url)))
    for (const dure of clients) await dure.cursor(PATIENT)
    return clients
  }

  const countOf = async (sql: pg.Client, rows: string): Promise<number> =>
    (await sql.query(`select count(*)::int from ${rows}`)).rows[0].count

  /** Starts a write in each client, and releases the store's lock at a moment when all of them are in one round. */
  async function inOneRound<Result>(
    url: string,
    clients: Dure[],
    write: (dure: Dure, i: number) => Promise<Result>,
  ) {
    const blocker = await connect(url)
    await blocker.query(`select pg_advisory_lock(${LOCK})`)
    const writes = clients.map(write)
    // By then each attempt waits for about a second, which is long enough for the unlock to arrive.
    await pause(900)
    await expect.poll(() => countOf(blocker, 'dure.inbox'), POLL).toBe(clients.length - 1)
    await blocker.query(`select pg_advisory_unlock(${LOCK})`)
    return { writes, sql: blocker }
  }

  test('the batches of waiting clients share a transaction, and each gets its own responses', async () => {
    const url = await createDatabase(server.url)
    const clients = await openClients(url, 6)
    const { writes, sql } = await inOneRound(url, clients, (dure, i) =>
      dure.keyspace('k').put(`${i}`, i, PATIENT),
    )
    const versions = (await Promise.all(writes)).map(({ version }) => version)
    const stored = await Promise.all(clients.map((dure, i) => dure.keyspace('k').get(`${i}`)))
    expect(stored.map(({ version }) => version)).toEqual(versions)
    expect(
      await countOf(sql, '(select distinct xmin::text from dure.entry) as transactions'),
    ).toBeLessThanOrEqual(3)
    expect(await countOf(sql, '(select from dure.inbox union all select from dure.reply) as left_over')).toBe(
      0,
    )
  })

  test('a client that finds the lock free leads no round, and the clean-up closes the round of an abandoned batch', async () => {
    const url = await createDatabase(server.url)
    const [[dure], sql] = [await openClients(url, 1), await connect(url)]
    const keyspace = dure!.keyspace('k')
    await keyspace.put('a', 1)
    const requests = JSON.stringify([
      { compare: [], operations: [{ kind: 'put', key: btoa('+late'), value: '' }] },
    ])
    await sql.query(
      `insert into dure.inbox select last_value, '1', gen_random_uuid(), 1, '${requests}', true from dure.round`,
    )
    await keyspace.put('a', 2)
    expect(await countOf(sql, 'dure.inbox join dure.round on inbox.round = last_value')).toBe(1)
    await sql.query(`update dure.moment set at = at - interval '2 minutes'; delete from dure.swept`)
    await keyspace.put('a', 3)
    expect(await countOf(sql, 'dure.inbox join dure.round on inbox.round = last_value')).toBe(0)
    expect(await countOf(sql, "dure.entry where key = '+late'")).toBe(0)
  })

  test('a batch that violates a constraint fails only its own sender', async () => {
    const url = await createDatabase(server.url)
    const clients = await openClients(url, 4)
    await ask(url, "alter table dure.entry add check (position('poison' in value) = 0)")
    const { writes } = await inOneRound(url, clients, (dure, i) =>
      dure
        .keyspace('k')
        .put(`${i}`, i === 2 ? 'poison' : 'fine', PATIENT)
        .then(
          () => 'stored',
          ({ outcome }) => outcome,
        ),
    )
    expect(await Promise.all(writes)).toEqual(['stored', 'stored', 'failed', 'stored'])
  })

  test('a write that has failed behind the lock is never applied', async () => {
    const url = await createDatabase(server.url)
    const [clients, blocker] = [await openClients(url, 4), await connect(url)]
    await blocker.query(`select pg_advisory_lock(${LOCK})`)
    const outcomes = await Promise.all(
      clients.map((dure, i) =>
        dure
          .keyspace('k')
          .put(`${i}`, 1, { timeoutMs: 1_500 + 200 * i })
          .catch(({ outcome }) => outcome),
      ),
    )
    await blocker.query(`select pg_advisory_unlock(${LOCK})`)
    expect(outcomes).toContain('failed')
    for (const [i, dure] of clients.entries()) {
      await dure.keyspace('k').put('after', 1)
      if (outcomes[i] === 'failed') expect((await dure.keyspace('k').get(`${i}`)).exists).toBe(false)
    }
  })

  test.for(['terminated', 'past its statement_timeout'])(
    'nothing is acknowledged without the synchronous replica if the leader is %s',
    async (end) => {
      const url = await createDatabase(
        server.url,
        end === 'terminated' ? {} : { statement_timeout: '2500ms' },
      )
      const clients = await openClients(url, 4)
      const requireReplica = async (name: string) => {
        await ask(server.url, `alter system set synchronous_standby_names = '${name}'`)
        await ask(server.url, 'select pg_reload_conf()')
      }
      onTestFinished(() => requireReplica(''))
      await requireReplica('absent')
      let acknowledged = 0
      const { writes, sql } = await inOneRound(url, clients, (dure, i) =>
        dure
          .keyspace('k')
          .put(`${i}`, 1, PATIENT)
          .then(() => acknowledged++),
      )
      const waiting = "pg_stat_activity where wait_event = 'SyncRep'"
      await expect.poll(() => countOf(sql, waiting), POLL).toBe(1)
      expect(await countOf(sql, 'dure.entry')).toBe(0)
      if (end === 'terminated') await sql.query(`select pg_terminate_backend(pid) from ${waiting}`)
      await expect.poll(() => countOf(sql, 'dure.entry'), POLL).toBeGreaterThan(0)
      await pause(500)
      expect(acknowledged).toBe(0)
      await requireReplica('')
      await Promise.all(writes)
      expect(await countOf(sql, 'dure.change')).toBe(clients.length)
    },
  )

  test.for(['directly', ...(requirePooler() ? ['through PgBouncer'] : [])])(
    'crashes and terminated sessions lose and repeat no write that is sent %s',
    async (way) => {
      await using cleanup = new AsyncDisposableStack()
      const url =
        way === 'directly' ? await createDatabase(server.url) : await startPooler(server.url, cleanup)
      const [reader, ...writers] = (await openClients(url, 7)).map((dure) => cleanup.use(dure).store)
      const key = utf8('log/')
      const entryOf = (row: { key: Uint8Array; value: Uint8Array }) =>
        `${Number(text(row.key).slice(4))} ${text(row.value)}`
      const [acknowledged, seen] = [[] as string[], new Set<string>()]
      let [count, isStopped] = [0, false]
      const repeat = async (step: () => Promise<void>) => {
        while (!isStopped) await step()
      }
      const loads = Promise.all([
        ...writers.map((store) =>
          repeat(async () => {
            const id = ++count
            const result = await store.commit(
              { operations: [{ kind: 'append', key, value: utf8(`${id}`) }] },
              PATIENT,
            )
            acknowledged.push(`${result.committed && result.numbers![0]} ${id}`)
          }),
        ),
        repeat(async () => {
          for await (const row of reader!.range(prefixRange(key), { reverse: true, limit: 16, ...PATIENT }))
            seen.add(entryOf(row))
        }),
      ])
      const progress = () =>
        expect.poll(() => acknowledged.length, POLL).toBeGreaterThan(acknowledged.length + 20)
      const faults = async () => {
        for (let crash = 0; crash < (isLong ? 2 : 1); crash++) {
          for (let i = 0; i < 6; i++) {
            await progress()
            await ask(
              server.url,
              `select pg_terminate_backend(pid) from (
              select pid from pg_stat_activity where state = 'active' and query like 'call %' order by random() limit 1) as one`,
            )
          }
          await server.kill()
          await server.start()
        }
        await progress()
      }
      await Promise.all([loads, faults().finally(() => (isStopped = true))])
      const stored: string[] = []
      for await (const row of reader!.range(prefixRange(key), PATIENT)) stored.push(entryOf(row))
      expect(stored.toSorted()).toEqual(acknowledged.toSorted())
      expect([...seen].filter((entry) => !stored.includes(entry))).toEqual([])
    },
  )

  test('of two confirmations and a cancellation that race, exactly one succeeds', async () => {
    const url = await createDatabase(server.url)
    const [worker, canceller] = (await openClients(url, 2)) as [Dure, Dure]
    const sessions = [await connect(url), await connect(url)]
    const winners: number[] = []
    await using _worker = await worker.queue<number>('q').work(
      async (job) => {
        for (const tx of sessions) {
          await tx.query('begin')
          await worker.transact((own) => own.confirm(job), { tx })
        }
        const wins = await Promise.all([
          canceller.queue('q').get(job.id).cancel(),
          ...sessions.map((tx) =>
            pause(job.data % 10)
              .then(() => tx.query('commit'))
              .then(
                () => true,
                () => false,
              ),
          ),
        ])
        winners.push(wins.filter(Boolean).length)
      },
      { concurrency: 1 },
    )
    await canceller.queue('q').addMany(Array.from({ length: 40 }, (_, i) => i))
    await expect.poll(() => winners, POLL).toEqual(Array(40).fill(1))
  })

  test('a confirmation is applied before a batch that has waited for a backlog', async () => {
    const url = await createDatabase(server.url)
    const [[dure], sql] = [await openClients(url, 1), await connect(url)]
    const { version } = await dure!.store.put(utf8('+claim'), utf8('1'))
    const key = btoa('+claim')
    const request = JSON.stringify({ compare: [[key, version]], operations: [{ kind: 'delete', key }] })
    const submit = async (upTo: unknown) =>
      (
        await sql.query(`select dure.submit_9(gen_random_uuid(), 1, '[${request}]', 1000, $1) as result`, [
          upTo,
        ])
      ).rows[0].result
    await sql.query(`select dure.add_job('q', '1') from generate_series(1, 2500)`)
    const { backlog } = await submit(null)
    await sql.query(`begin; select dure.stage_9('[]', '${request}', 1000)`)
    await sql.query('commit')
    expect(await submit(backlog)).toMatchObject({ answers: [{ committed: false }] })
  })

  test("a worker's completion and its next claim share a statement", async () => {
    const [dure] = await openClients(await createDatabase(server.url), 1)
    await dure!.queue('q').addMany(Array(200).fill(1))
    const sent = spyOnStatements()
    let done = 0
    await using _worker = await dure!.queue('q').work(() => void done++, { concurrency: 1 })
    await expect.poll(() => done, POLL).toBe(200)
    expect(sent('.send_9(')).toBeLessThan(240)
  })

  /** Returns a function that counts the statements of this process that contain a text. */
  function spyOnStatements(): (part: string) => number {
    const query = vi.spyOn(pg.Client.prototype, 'query')
    onTestFinished(() => query.mockRestore())
    return (part) => query.mock.calls.filter(([sent]) => JSON.stringify(sent).includes(part)).length
  }

  test('a confirmation in SQL is drained by the next claim', async () => {
    const url = await createDatabase(server.url)
    const [[dure], tx] = [await openClients(url, 1), await connect(url)]
    await dure!.queue('q').addMany(Array(100).fill(1))
    const sent = spyOnStatements()
    let done = 0
    await using _worker = await dure!.queue('q').work(async (job) => {
      await tx.query('begin')
      await dure!.transact((own) => own.confirm(job), { tx })
      await tx.query('commit')
      done++
    })
    await expect.poll(() => done, POLL).toBe(100)
    // The other commit of each job replaces its pending result.
    expect(sent('.send_9(')).toBeLessThan(260)
  })

  test('a waiting worker starts a job that a transaction has staged, and not one that it has rolled back', async () => {
    const url = await createDatabase(server.url)
    const [[producer, consumer], tx] = [await openClients(url, 2), await connect(url)]
    const started: number[] = []
    await using _worker = await consumer!.queue<number>('q').work(({ data }) => void started.push(data))
    await expect.poll(() => countOf(tx, "dure.watcher where position('halt' in from_key) > 0"), POLL).toBe(1)
    for (const [data, end] of ['commit', 'rollback', 'commit'].entries()) {
      await tx.query('begin')
      await producer!.queue<number>('q').add(data, { tx })
      await tx.query(end)
      await expect.poll(() => started.length, POLL).toBe(data === 2 ? 2 : 1)
    }
    expect(started).toEqual([0, 2])
  })

  test('the most urgent job of a transaction starts first', async () => {
    const url = await createDatabase(server.url)
    const [[producer, consumer], tx] = [await openClients(url, 2), await connect(url)]
    const started: number[] = []
    await using _worker = await consumer!.queue<number>('q').work(({ data }) => void started.push(data))
    await expect.poll(() => countOf(tx, "dure.watcher where position('halt' in from_key) > 0"), POLL).toBe(1)
    await tx.query('begin')
    for (const priority of [5, 0]) await producer!.queue<number>('q').add(priority, { priority, tx })
    await tx.query('commit')
    await expect.poll(() => started, POLL).toEqual([5, 0])
  })

  test('addMany stores no large job after a commit that has failed', async () => {
    const url = await createDatabase(server.url)
    const [[dure], sql] = [await openClients(url, 1), await connect(url)]
    await sql.query(`alter table dure.entry add check (position('first' in value) = 0)`)
    const all = Array.from({ length: 1_000 }, (_, n) => (n === 0 ? 'first' : 'x'.repeat(4_000)))
    await expect(dure!.queue('q').addMany(all)).rejects.toMatchObject({ outcome: 'failed' })
    expect(await dure!.queue('q').count()).toMatchObject({ waiting: 0 })
  })

  test('a staged job is applied if the client that was notified of it has died', async () => {
    const url = await createDatabase(server.url)
    const [[producer], tx] = [await openClients(url, 1), await connect(url)]
    await tx.query(
      `insert into dure.watcher values ('dead', 1, '+queue\\000q\\000', '+', ',', now() + '1 hour')`,
    )
    await tx.query('begin')
    await producer!.queue('q').add(1, { tx })
    await tx.query('commit')
    await expect.poll(() => countOf(tx, 'dure.staged'), POLL).toBe(0)
  })

  test('addMany sends many commits in one statement, and keeps the order of each key', async () => {
    const [dure] = await openClients(await createDatabase(server.url), 1)
    const queue = dure!.queue<number>('q', { key: (n) => `${n % 100}`, perKey: { concurrency: 1 } })
    const all = Array.from({ length: 600 }, (_, n) => n)
    const sent = spyOnStatements()
    await queue.addMany(all)
    expect(sent('.send_9(')).toBeLessThan(3)
    const started: number[] = []
    await using _worker = await queue.work(({ data }) => void started.push(data), { concurrency: 100 })
    await expect.poll(() => started.length, POLL).toBe(all.length)
    const byKey = (left: number, right: number) => (left % 100) - (right % 100)
    expect(started.toSorted(byKey)).toEqual(all.toSorted(byKey))
    // The scans for the oldest job of each key share statements.
    expect(sent('is_range_staged')).toBeLessThan(50)
  })

  test('jobs behind a delayed one stop waking an idle worker, and a due job still does', async () => {
    const [producer, consumer] = await openClients(await createDatabase(server.url), 2)
    const started = vi.fn()
    await using _worker = await consumer!.queue('q').work(started)
    const addDelayed = async () => {
      for (let i = 0; i < 40; i++) {
        await producer!.queue('q').add(i, { delayMs: 3_600_000 })
        await pause(25)
      }
    }
    await addDelayed()
    const sent = spyOnStatements()
    const beganMs = performance.now()
    await addDelayed()
    // The worker still looks for dead workers once a second.
    expect(sent('.change')).toBeLessThan(8 + (performance.now() - beganMs) / 500)
    await producer!.queue('q').add('now')
    await expect.poll(() => started, POLL).toHaveBeenCalledOnce()
  })

  test('an idle worker stops reading the claims of a busy one', async () => {
    const [busy, idle] = await openClients(await createDatabase(server.url), 2)
    const saga = busy!.saga('s', () => 1)
    await using _busy = await saga.work()
    await using _idle = await idle!.saga('s', () => 1).work()
    await pause(500)
    const sent = spyOnStatements()
    const beganMs = performance.now()
    for (let i = 0; i < 200; i++) await (await saga.start(undefined, { id: `${i}` })).result()
    expect(sent('.change')).toBeLessThan(60 + (performance.now() - beganMs) / 25)
  })

  test('a row that commits late is drained, however many have passed it', async () => {
    const url = await createDatabase(server.url)
    const [[dure], late, tx] = [await openClients(url, 1), await connect(url), await connect(url)]
    const addMany = async () => {
      for (let i = 0; i < 60; i++) {
        await tx.query(`select dure.add_job('q', '1')`)
        await dure!.keyspace('k').put('a', i)
      }
    }
    await addMany()
    await late.query(`begin; select dure.add_job('late', '1')`)
    await addMany()
    await late.query('commit')
    expect(await dure!.queue('late').count()).toMatchObject({ waiting: 1 })
  })

  test('an old snapshot does not slow commits or adds in transactions', async () => {
    const url = await createDatabase(server.url, { synchronous_commit: 'off' })
    const [[dure], tx, report] = [await openClients(url, 1), await connect(url), await connect(url)]
    const run = async (count: number) => {
      for (let i = 0; i < count; i++) {
        await tx.query(`select dure.add_job('q', '1')`)
        await dure!.keyspace('k').put(`${Math.random()}`, 1)
      }
    }
    const pagesOfCommit = async () => {
      const explain = `explain (analyze, buffers, format json) select dure.commit(null, 0, '[]')`
      await tx.query(explain)
      const [{ Plan: plan }] = (await tx.query(explain)).rows[0]['QUERY PLAN']
      return plan['Shared Hit Blocks'] + plan['Shared Read Blocks']
    }
    await run(100)
    const usual = await pagesOfCommit()
    await report.query('begin isolation level repeatable read; select')
    await run(1_000)
    expect(await pagesOfCommit()).toBeLessThan(usual + 25)
  })
})
