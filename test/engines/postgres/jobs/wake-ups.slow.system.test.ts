import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { type Dure, open } from '../../../../src/entries/index.ts'
import { postgres } from '../../../../src/entries/postgres.ts'
import { text, utf8 } from '../../../../src/foundation/bytes.ts'
import type { HintedRow } from '../../../../src/ports/key-value/hinted-row.ts'
import { type Hint, jobHintsOf } from '../../../../src/ports/key-value/job-hints.ts'
import { prefixRange } from '../../../../src/ports/key-value/prefix-range.ts'
import { testPostgres } from '../../../../src/proof/clusters/postgres/test-postgres.ts'
import { ask } from '../../../support/servers/ask.ts'
import { requirePooler, startPooler } from '../../../support/servers/pooler.ts'
import { createDatabase, openOn } from '../../../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres } from '../../../support/servers/postgres-server.ts'

const POLL = { timeout: 60_000, interval: 10 }
const PATIENT = { timeoutMs: 60_000 }

describe.runIf(requirePostgres())('waking workers on PostgreSQL', { timeout: 180_000 }, () => {
  const server = new PostgresServer('max_connections = 300\n')
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  const subscriptions = async (url: string) =>
    (await ask(url, 'select from dure.watcher where id < 0')).length

  /** Starts a worker in each client. `run` adds a job, and waits until it has started. */
  async function startWorkers([producer, ...clients]: Dure[]) {
    const started = new Set<number>()
    for (const dure of clients)
      await dure.queue<number>('q').work(({ data }) => void started.add(data), { concurrency: 5 })
    let count = 0
    const run = async (): Promise<void> => {
      const job = count++
      await producer!.queue<number>('q').add(job, PATIENT)
      await vi.waitUntil(() => started.has(job), POLL)
    }
    /** A worker subscribes once it has noticed a job. */
    const activate = (url: string) =>
      expect.poll(() => run().then(() => subscriptions(url)), POLL).toBeGreaterThanOrEqual(clients.length)
    return { run, activate }
  }

  const openMany = (url: string, count: number) =>
    Promise.all(Array.from({ length: count }, () => openOn(url)))

  test('a commit asks one subscriber for each new row to claim, and the others to stand by', async () => {
    const url = await createDatabase(server.url)
    const { store } = await openOn(url)
    let received: string[] = []
    const claimers = new Set<number>()
    const hinted = new Map<string, HintedRow>()
    const nameOf = ({ key }: HintedRow) => text(key).slice(4, -1)
    const subscribe = (name: number) => {
      const onHint = ({ kind, rows }: Hint) => {
        if (kind === 'claim') claimers.add(name)
        for (const row of rows) hinted.set(nameOf(row), row)
        received.push(`${kind} ${rows.map(nameOf)}`)
      }
      const range = prefixRange(utf8('q\0a\0'))
      return vi.waitUntil(() => jobHintsOf(store).subscribeToHints!(range, { onHint, onEnd: () => {} }), POLL)
    }
    const all = [await subscribe(0), await subscribe(1), await subscribe(2), await subscribe(3)]
    const put = (...names: string[]) =>
      store.commit({
        operations: names.map((name) => ({ kind: 'put', key: utf8(`q\0a\0${name}\0id`), value: utf8('') })),
      })
    const expectHints = async (...hints: string[]) => {
      await expect.poll(() => received.toSorted(), POLL).toEqual(hints)
      received = []
    }
    await store.put(utf8('q\0b\0x'), utf8(''))
    // Subscribers whose sessions have ended are never asked first.
    await ask(
      url,
      "insert into dure.watcher select 'dead', id, prefix, from_key, to_key, due from dure.watcher",
    )
    for (let i = 0; i < 20; i++) {
      await put('x')
      await expectHints('claim x', 'reserve x', 'reserve x', 'standby x')
    }
    expect(claimers.size).toBeGreaterThan(1)
    await store.delete(utf8('q\0a\0x\0id'))
    await put('y', 'z')
    await expectHints('claim y,z', 'claim y,z', 'reserve y,z', 'standby y,z')
    all[3]!.end([hinted.get('x')!, hinted.get('y')!])
    await expectHints('claim y', 'reserve y', 'standby y')
    await put(...'abcdefghijklmnopq')
    await expectHints('scan a', 'scan a', 'scan a')
  })

  test.for([4, 16])('a job costs at most eight statements with %i waiting clients', async (count) => {
    const url = await createDatabase(server.url)
    const { run, activate } = await startWorkers(await openMany(url, 1 + count))
    await activate(url)
    const query = vi.spyOn(pg.Client.prototype, 'query')
    onTestFinished(() => query.mockRestore())
    const startMs = performance.now()
    for (let i = 0; i < 50; i++) await run()
    // Each client also renews its lease, polls for expiry, and checks for dead workers and for unclaimed jobs.
    const periodic = 4 * (1 + count) * Math.ceil((performance.now() - startMs) / 1_000)
    expect(query.mock.calls.length - periodic).toBeLessThanOrEqual(8 * 50)
  })

  test('a full worker ends its subscription, and another one gets the job', async () => {
    const url = await createDatabase(server.url)
    const [producer, ...clients] = await openMany(url, 4)
    const ended = Promise.withResolvers<void>()
    onTestFinished(() => ended.resolve())
    let running = 0
    for (const dure of clients) {
      await dure.queue<boolean>('q').work(({ data: isLong }) => {
        if (isLong) running++
        return isLong ? ended.promise : undefined
      })
    }
    const queue = producer!.queue<boolean>('q')
    await expect
      .poll(() => queue.add(false).then(() => subscriptions(url)), { ...POLL, interval: 200 })
      .toBe(3)
    for (let count = 1; count <= 3; count++) {
      await queue.add(true)
      await expect.poll(() => running, POLL).toBe(count)
    }
    await expect.poll(() => queue.add(false).then(() => subscriptions(url)), POLL).toBe(0)
  })

  test('a job starts if the server has lost all subscriptions, and its worker subscribes again', async () => {
    const url = await createDatabase(server.url)
    const { run, activate } = await startWorkers(await openMany(url, 3))
    await activate(url)
    await ask(url, 'delete from dure.watcher')
    await expect.poll(() => run().then(() => subscriptions(url)), POLL).toBeGreaterThan(0)
  })

  test('jobs start while the listening connections are broken, and the workers subscribe again', async () => {
    const url = await createDatabase(server.url)
    const { run, activate } = await startWorkers(await openMany(url, 3))
    await activate(url)
    await ask(
      url,
      "delete from dure.watcher; select pg_terminate_backend(pid) from pg_stat_activity where query like 'listen %'",
    )
    await run()
    await activate(url)
  })

  test('jobs start after a failover, and the workers subscribe on the new primary', async () => {
    await using servers = await testPostgres({ replicas: 1, synchronous: true })
    const [url, replica] = servers.urls as [string, string]
    await using cleanup = new AsyncDisposableStack()
    const connect = async () => cleanup.use(await open({ engine: postgres({ url, replicas: [replica] }) }))
    const { activate } = await startWorkers([await connect(), await connect(), await connect()])
    await activate(url)
    await servers.kill('1')
    await servers.promote('2')
    await servers.rebuild('1')
    await activate(replica)
  })

  test.runIf(requirePooler()).for(['transaction', 'session'] as const)(
    'jobs start behind PgBouncer in %s mode',
    async (mode) => {
      await using cleanup = new AsyncDisposableStack()
      const url = await startPooler(server.url, cleanup, mode)
      const connect = async () => cleanup.use(await open({ engine: postgres({ url }) }))
      const { run, activate } = await startWorkers([await connect(), await connect(), await connect()])
      if (mode === 'session') await activate(server.url)
      for (let i = 0; i < 10; i++) await run()
      expect(await subscriptions(server.url)).toBe(mode === 'session' ? 2 : 0)
    },
  )
})
