import pg from 'pg'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { markedAhead } from '../../../src/blocks/queue/ahead-claims.ts'
import { putRunning } from '../../../src/blocks/queue/job-moves.ts'
import { claimId, decodeJob, partRange } from '../../../src/blocks/queue/job-rows.ts'
import { etcd } from '../../../src/entries/etcd.ts'
import { type Dure, open } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { utf8 } from '../../../src/foundation/bytes.ts'
import { SESSIONS } from '../../../src/ports/key-value/count-sessions.ts'
import type { Operation } from '../../../src/ports/key-value/key-value-store.ts'
import { around, aroundSuite } from '../../support/block-suites/around-suite.ts'
import { blobSuite } from '../../support/block-suites/blob-suite.ts'
import { cacheSuite } from '../../support/block-suites/cache-suite.ts'
import { contentionSuite } from '../../support/block-suites/contention-suite.ts'
import { getManySuite } from '../../support/block-suites/get-many-suite.ts'
import { indexSuite } from '../../support/block-suites/index-suite.ts'
import { jobControlSuite } from '../../support/block-suites/job-control-suite.ts'
import { jobHistorySuite } from '../../support/block-suites/job-history-suite.ts'
import { limiterSuite } from '../../support/block-suites/limiter-suite.ts'
import { EMPTY, type Hook, hooksOf, keyed, queueSuite } from '../../support/block-suites/queue-suite.ts'
import { remoteWorkerSuite } from '../../support/block-suites/remote-worker-suite.ts'
import { sagaSuite } from '../../support/block-suites/saga-suite.ts'
import { scheduleSuite } from '../../support/block-suites/schedule-suite.ts'
import { ask } from '../../support/servers/ask.ts'
import { EtcdCluster, etcdPrograms, requireEtcd } from '../../support/servers/etcd-cluster.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'
import { eventually } from '../../support/waiting.ts'

const PATIENT = { timeout: 60_000 }

describe.runIf(requirePostgres())('blocks on PostgreSQL', PATIENT, () => {
  const cleanup = new AsyncDisposableStack()
  const server = new PostgresServer()
  let clients: readonly [Dure, Dure]
  beforeAll(async () => {
    await cleanup.use(server).start()
    const engine = postgres({ url: server.url })
    clients = [cleanup.use(await open({ engine })), cleanup.use(await open({ engine, around }))]
  }, PATIENT.timeout)
  afterAll(() => cleanup.disposeAsync())
  queueSuite(() => clients)
  scheduleSuite(() => clients)
  limiterSuite(() => clients)
  cacheSuite(() => clients)
  aroundSuite(() => clients[1])
  contentionSuite(() => clients)
  indexSuite(() => clients)
  getManySuite(() => clients)
  describe('blobs', () => blobSuite(() => clients))
  describe('job control', () => jobControlSuite(() => clients))
  describe('job history', () => jobHistorySuite(() => clients))
  describe('remote workers', () => remoteWorkerSuite(() => clients))
  sagaSuite(() => clients)

  async function inSql(end: 'commit' | 'rollback', run: (tx: pg.Client) => Promise<unknown>): Promise<void> {
    const tx = new pg.Client(server.url)
    await tx.connect()
    try {
      await tx.query('begin')
      await run(tx)
      await tx.query(end)
    } finally {
      await tx.end()
    }
  }

  test('add returns the id inside an SQL transaction, and cancel commits or rolls back with one', async () => {
    const queue = clients[0].queue<string>('sql-ids')
    let id = ''
    await inSql('commit', async (tx) => ({ id } = await queue.add('a', { tx, returnId: true })))
    await inSql('rollback', (tx) => queue.get(id).cancel('no', { tx }))
    expect(await queue.get(id).state()).toMatchObject({ state: 'waiting', data: 'a' })
    await inSql('commit', (tx) => queue.get(id).cancel('no', { tx }))
    expect(await queue.get(id).state()).toMatchObject({ state: 'cancelled' })
  })

  test.each([10, 500_000])('a job of %i bytes that is confirmed in SQL has one record', async (size) => {
    const queue = clients[0].queue<string, string>(`sql-history-${size}`, { history: true })
    await using _worker = await queue.work(async (job) => {
      await inSql('commit', (tx) => clients[0].transact((own) => own.confirm(job), { tx }))
      return 'late'
    })
    await queue.add('x'.repeat(size), { idempotencyKey: 'a' })
    const read = async () =>
      (await Array.fromAsync(queue.list({ newestFirst: true }))).map((job) => [job.data?.length, job.result])
    await eventually(read).toEqual([[size, 'late']])
    expect((await queue.countEnded()).done).toBe(1)
  })

  test('dure.jobs shows large data, runs, and the start of a remote attempt', async () => {
    const queue = clients[0].queue<string>('sql-view', { history: true })
    const job = await queue.add('x'.repeat(20_000))
    let runs = 0
    const worker = await queue.work(({ snooze }) => void (runs++ === 0 && snooze(0)))
    await job.result()
    await worker.close()
    await queue.add('remote')
    await queue.remote.claim({ waitMs: 10_000 })
    const jobs = await Array.fromAsync(queue.list())
    expect(jobs.map(({ state, runs }) => `${state} ${runs}`)).toEqual(['running 1', 'done 2'])
    await inSql('rollback', async (tx) => {
      const { rows } = await tx.query(
        `select data, runs, started_at from dure.jobs where queue = 'sql-view' order by runs`,
      )
      expect(rows).toEqual(
        jobs.map(({ data, runs, startedAtMs }) => ({ data, runs, started_at: new Date(startedAtMs!) })),
      )
    })
  })

  test('dure.jobs reports the jobs that wait ahead as the library does', async () => {
    const { store } = clients[0]
    const queue = clients[0].queue<number>('sql-ahead')
    await queue.addMany([0, 1, 2, 3, 4, 5])
    // A real worker holds such claims for 80 ms at most. These belong to one with two slots, and one with a single slot.
    const claims = [
      'a.1',
      markedAhead('b.1', 1),
      ...Array(3).fill(markedAhead('a.2', 2)),
      markedAhead('b.2', 1),
    ]
    const session = `${SESSIONS}sql-ahead`
    const rows = await Array.fromAsync(store.range(partRange(queue.name, 'job')))
    const operations = rows.flatMap((row, at): Operation[] => {
      const job = { ...decodeJob(row), isRecovering: at === 0 }
      const holder = { session, worker: claimId(claims[at], Date.now()) }
      return [{ kind: 'delete', key: row.key }, putRunning(queue.name, job, holder)]
    })
    await store.commit({
      operations: [
        ...operations,
        { kind: 'put', key: utf8(session), value: utf8('{}'), ttlMs: PATIENT.timeout },
      ],
    })
    const jobs = await Array.fromAsync(queue.list())
    expect(jobs.filter(({ state }) => state === 'running').map(({ data }) => data)).toEqual([1, 2])
    expect(await queue.count()).toMatchObject({ running: 2, waiting: 4 })
    expect(
      await ask(
        server.url,
        `select state, attempts, runs from dure.jobs where queue = 'sql-ahead' order by data`,
      ),
    ).toEqual(jobs.map(({ state, attempts, runs }) => ({ state, attempts, runs })))
    await store.delete(utf8(session))
  })

  test('the change feed holds no second copy of a blob', async () => {
    await clients[0].blobs('unfed').put('a', new Uint8Array(100_000), { ttlMs: 600_000 })
    await inSql('rollback', async (tx) => {
      const count = async (table: string) =>
        (await tx.query(`select from dure.${table} where key like 'dure-blobs-unfed%chunk/%'`)).rowCount
      expect([await count('entry'), await count('change')]).toEqual([2, 0])
    })
  })

  test('indexes are created and maintained inside SQL transactions', async () => {
    const [dure] = clients
    const users = dure.keyspace<string>('sql-users', {
      indexes: { email: { by: (email) => email, unique: true } },
    })
    // The types of `put` do not declare `tx`.
    const put = (key: string, email: string, tx: pg.Client) => users.put(key, email, { tx } as never)
    await inSql('rollback', (tx) => put('a', 'a@x', tx))
    await inSql('commit', async (tx) => {
      await put('b', 'a@x', tx)
      await expect(put('c', 'a@x', tx)).rejects.toMatchObject({ code: 'not-unique' })
      await dure.transact((inner) => inner.put(users, 'b', 'b@x'), { tx })
      await put('c', 'a@x', tx)
    })
    await inSql('rollback', (tx) => dure.transact((inner) => inner.delete(users, 'c'), { tx }))
    await inSql('commit', (tx) =>
      dure.transact(
        async (inner) => expect((await users.index('email').get('a@x', { tx: inner })).key).toBe('c'),
        { tx },
      ),
    )
    expect((await users.index('email').list()).entries).toMatchObject([{ key: 'c' }, { key: 'b' }])
  })

  test('a schedule is put and deleted with an SQL transaction, which blocks no other writer', async () => {
    const [{ schedules }, queue] = [
      clients[0].queue<string>('sql-digests'),
      clients[1].queue<string>('sql-digests'),
    ]
    const ran = new Set<string>()
    await using _worker = await queue.work(({ data }) => void ran.add(data))
    await inSql('rollback', (tx) => schedules.put('bob', { everyMs: 100 }, 'bob', { tx }))
    await inSql('commit', async (tx) => {
      await schedules.put('alice', { everyMs: 100 }, 'alice', { tx })
      await queue.add('meanwhile')
      expect(await queue.schedules.get('alice')).toBeUndefined()
    })
    await eventually(() => [...ran].sort()).toEqual(['alice', 'meanwhile'])
    await schedules.pause('alice')
    await inSql('commit', (tx) => schedules.put('alice', { everyMs: 200 }, 'changed', { tx }))
    expect(await schedules.get('alice')).toMatchObject({
      isPaused: true,
      data: 'changed',
      when: { everyMs: 200 },
    })
    await inSql('commit', (tx) => schedules.delete('alice', { tx }))
    expect([await schedules.get('alice'), await schedules.get('bob')]).toEqual([undefined, undefined])
  })

  test('a schedule that an SQL transaction changes keeps its due occurrences', async () => {
    const queue = clients[0].queue<string>('sql-bills')
    await queue.schedules.put('acme', { everyMs: 100 }, 'old', { catchUp: 'all' })
    const { nextAt } = (await queue.schedules.get('acme'))!
    await eventually(() => Date.now() > nextAt!.getTime() + 200).toEqual(true)
    await inSql('commit', (tx) =>
      queue.schedules.put('acme', { cron: '0 0 29 2 *' }, 'new', { catchUp: 'all', tx }),
    )
    const ran: string[] = []
    await using _worker = await queue.work(({ data }) => void ran.push(data))
    await eventually(() => ran.slice(0, 3)).toEqual(['new', 'new', 'new'])
  })

  test('a limiter takes units only if the SQL transaction commits', async () => {
    const limiter = clients[0].limiter('sql', { count: 5, perMs: 3_600_000 })
    await inSql('rollback', (tx) => limiter.take('a', { tx, cost: 3 }))
    await inSql('commit', (tx) => limiter.take('a', { tx }))
    expect((await limiter.take('a', { cost: 0 })).remaining).toBe(4)
  })

  test('keyed jobs that are added in SQL transactions run in order, unless they are rolled back', async () => {
    const [queue, other] = clients.map((dure) => dure.queue<Hook>('staged', keyed({ concurrency: 1 })))
    const order: string[] = []
    await using _worker = await other!.work(({ data }) => void order.push(data.join('')), { concurrency: 5 })
    await inSql('rollback', (tx) => queue!.add(['a', 9], { tx }))
    await inSql('commit', async (tx) => {
      await queue!.addMany(hooksOf('a', 3), { tx })
      await queue!.add(['a', 3], { tx, idempotencyKey: 'three' })
      // An open transaction blocks neither the producers nor the workers of the same key.
      await (await other!.add(['a', 8])).result()
      await queue!.add(['a', 4], { tx })
    })
    await eventually(() => order.join(' ')).toEqual('a8 a0 a1 a2 a3 a4')
    await eventually(() => queue!.count()).toMatchObject(EMPTY)
  })

  test('job control in SQL transactions: debounced adds are merged in the order of their commits', async () => {
    const [queue, other] = clients.map((dure) => dure.queue<string>('staged-debounce'))
    const debounce = { key: 'doc', delayMs: 20 }
    await inSql('commit', async (tx) => {
      for (const data of ['first', 'second']) await queue!.add(data, { tx, debounce })
      await other!.add('outside', { debounce })
    })
    await inSql('rollback', (tx) => queue!.add('rolled back', { tx, debounce }))
    const runs: string[] = []
    await using _worker = await other!.work(async ({ data }) => {
      if (runs.push(data) > 1) return
      await inSql('commit', (tx) =>
        clients[0].transact((own) => own.add(queue!, 'last', { debounce }), { tx }),
      )
    })
    await eventually(() => runs).toEqual(['second', 'last'])
    await eventually(() => queue!.count()).toMatchObject(EMPTY)
  })

  test('a keyed job that is confirmed in an SQL transaction frees its slot only if that commits', async () => {
    const [dure] = clients
    await inSql('commit', (tx) => tx.query('create table sent (id serial, n int)'))
    const queue = dure.queue<Hook>('confirmed', keyed({ concurrency: 1 }))
    const attempts: number[] = []
    await queue.addMany(hooksOf('a', 3))
    await using _worker = await queue.work(
      async (job) => {
        const [, n] = job.data
        const fails = attempts.push(n) === 2
        await inSql(fails ? 'rollback' : 'commit', async (tx) => {
          await tx.query('insert into sent (n) values ($1)', [n])
          await dure.transact((own) => own.confirm(job), { tx })
        })
        if (fails) throw new Error('rolled back')
      },
      { concurrency: 5 },
    )
    await eventually(() => attempts).toEqual([0, 1, 1, 2])
    await eventually(() => queue.count()).toMatchObject(EMPTY)
    await inSql('commit', async (tx) =>
      expect((await tx.query('select n from sent order by id')).rows).toEqual([{ n: 0 }, { n: 1 }, { n: 2 }]),
    )
  })
})

describe.runIf(requireEtcd())('blocks on etcd', PATIENT, () => {
  const cleanup = new AsyncDisposableStack()
  const cluster = new EtcdCluster({ program: etcdPrograms[0]!, size: 1 })
  let clients: readonly [Dure, Dure]
  beforeAll(async () => {
    await cleanup.use(cluster).start()
    const engine = etcd({ endpoints: cluster.endpoints })
    clients = [cleanup.use(await open({ engine })), cleanup.use(await open({ engine, around }))]
  }, PATIENT.timeout)
  afterAll(() => cleanup.disposeAsync())
  queueSuite(() => clients)
  scheduleSuite(() => clients)
  limiterSuite(() => clients)
  cacheSuite(() => clients)
  aroundSuite(() => clients[1])
  contentionSuite(() => clients)
  indexSuite(() => clients)
  getManySuite(() => clients)
  describe('blobs', () => blobSuite(() => clients))
  describe('job control', () => jobControlSuite(() => clients))
  describe('job history', () => jobHistorySuite(() => clients))
  describe('remote workers', () => remoteWorkerSuite(() => clients))
  sagaSuite(() => clients)
})
