import pg from 'pg'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { etcd } from '../../../src/entries/etcd.ts'
import { type Dure, open } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { testCluster } from '../../../src/entries/testing.ts'
import { EtcdCluster, etcdPrograms, requireEtcd } from '../../support/servers/etcd-cluster.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'
import { isLong } from '../../support/size.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const timeout = 180_000
/** The tests decide by counts. `admission.sim.test.ts` has the default timeout, in virtual time. */
const PATIENT = { timeoutMs: timeout }
const COUNT = isLong ? 10_000 : 2_500

const burst = <Result>(call: (at: number) => Promise<Result>, length = COUNT): Promise<Result[]> =>
  Promise.all(Array.from({ length }, (_, at) => call(at)))

function burstSuite(start: (cleanup: AsyncDisposableStack) => Promise<Dure>): () => Dure {
  const cleanup = new AsyncDisposableStack()
  let dure: Dure
  beforeAll(async () => {
    dure = cleanup.use(await start(cleanup))
  }, timeout)
  afterAll(() => cleanup.disposeAsync(), timeout)

  test.for(['idempotencyKey', 'uniqueKey'])(
    'adds with a repeated %s create each job once',
    async (option) => {
      const queue = dure.queue(option)
      const keyOf = (at: number): string => `${at % 100 === 99 ? at - 70 : at}`
      const jobs = await burst((at) => queue.add(at, { ...PATIENT, [option]: keyOf(at) }))
      for (const [at, { id }] of jobs.entries()) expect(id).toBe(jobs[Number(keyOf(at))]!.id)
      expect(jobs.filter(({ isDuplicate }) => isDuplicate)).toHaveLength(COUNT / 100)
      expect((await queue.count(PATIENT)).waiting).toBe(COUNT - COUNT / 100)
    },
  )

  test('transactions lose no update, although some use the same key', async () => {
    const counts = dure.keyspace<number>('counts')
    const keyOf = (at: number): string => (at % 100 === 0 ? 'shared' : `${at}`)
    await burst((at) =>
      dure.transact(async (tx) => {
        tx.put(counts, keyOf(at), ((await tx.get(counts, keyOf(at))).value ?? 0) + 1)
      }, PATIENT),
    )
    const values = await burst(async (at) => (await counts.get(keyOf(at), PATIENT)).value)
    expect(values).toEqual(values.map((_, at) => (at % 100 === 0 ? COUNT / 100 : 1)))
  })

  test('each put, saga start and publish has its own result', async () => {
    const users = dure.keyspace('users')
    const written = await burst((at) => users.put(`${at}`, at, PATIENT))
    const stored = await users.getMany([...written.keys()].map(String), PATIENT)
    expect(stored).toMatchObject(written.map(({ version }, value) => ({ version, value })))
    const orders = dure.saga('order', () => {})
    const runs = await burst((at) => orders.start(at, { ...PATIENT, id: `${Math.min(at, COUNT - 10)}` }))
    expect(runs.filter(({ isDuplicate }) => isDuplicate)).toHaveLength(9)
    const events = dure.topic('events')
    const published = await burst((at) => events.publish(at, PATIENT))
    expect(new Set(published.map(({ cursor }) => cursor)).size).toBe(COUNT)
  })
  return () => dure
}

describe('bursts in a directory', { timeout }, () => {
  burstSuite(() => open({ directory: temporaryDirectory('bursts') }))
})

describe('bursts on a cluster', { timeout }, () => {
  burstSuite(async (cleanup) => open({ connect: cleanup.use(await testCluster({ nodes: 3 })).addresses }))
})

describe.runIf(requireEtcd())('bursts on etcd', { timeout }, () => {
  const client = burstSuite(async (cleanup) => {
    const cluster = cleanup.use(new EtcdCluster({ program: etcdPrograms[0]!, size: 1 }))
    await cluster.start()
    return open({ engine: etcd({ endpoints: cluster.endpoints }) })
  })

  test('puts share commits, except those with a condition', async () => {
    const stock = client().keyspace('stock')
    const { version } = await stock.put('taken', 0, PATIENT)
    await stock.put('taken', 1, PATIENT)
    using put = vi.spyOn(client().store, 'put')
    const puts = burst((at) => stock.put(`${at}`, at, PATIENT), 5_000)
    const stale = stock.put('taken', 2, { ...PATIENT, ifVersion: version })
    await expect(stale).rejects.toMatchObject({ code: 'comparison-failed' })
    await puts
    expect(put.mock.calls.length).toBeLessThanOrEqual(1_100)
  })

  test.for([
    [1_000, 1_000, 1_000],
    [5_000, 100, 1_500],
  ] as const)('%i adds take %i to %i commits', async ([count, commitsMin, commitsMax]) => {
    const queue = client().queue(`mails-${count}`)
    using commit = vi.spyOn(client().store, 'commit')
    await burst((at) => queue.add(at, PATIENT), count)
    expect(commit.mock.calls.length).toBeGreaterThanOrEqual(commitsMin)
    expect(commit.mock.calls.length).toBeLessThanOrEqual(commitsMax)
    expect((await queue.count(PATIENT)).waiting).toBe(count)
  })
})

describe.runIf(requirePostgres())('bursts on PostgreSQL', { timeout }, () => {
  let url: string
  const client = burstSuite(async (cleanup) => {
    const server = cleanup.use(new PostgresServer())
    await server.start()
    url = server.url
    return open({ engine: postgres({ url }) })
  })

  test('10,000 adds take so few round trips that they end within the default timeout at 60 ms each', async () => {
    const queue = client().queue('mails')
    using query = vi.spyOn(pg.Client.prototype, 'query')
    await burst((at) => queue.add(at, PATIENT), 10_000)
    const batches = query.mock.calls.filter(([sent]) => /^call .*\.send_9\(/.test(Object(sent).text ?? sent))
    expect(batches.length).toBeGreaterThanOrEqual(10)
    expect(batches.length).toBeLessThanOrEqual(25)
    expect((await queue.count(PATIENT)).waiting).toBe(10_000)
  })

  test('an SQL transaction that holds the write lock does not wait behind the writes that it blocks', async () => {
    const stock = client().keyspace<number>('stock')
    const tx = new pg.Client(url)
    await tx.connect()
    await using _ = { [Symbol.asyncDispose]: () => tx.end() }
    await tx.query('begin')
    await stock.put('first', 1, { ...PATIENT, tx })
    const blocked = Promise.all([
      burst((at) => stock.put(`${at}`, at, PATIENT)),
      burst((at) => client().transact((own) => own.put(stock, `other-${at}`, at), PATIENT)),
    ])
    await stock.get('0', PATIENT)
    await stock.put('second', 2, { ...PATIENT, tx })
    await client().transact((own) => own.put(stock, 'third', 3), { ...PATIENT, tx })
    await tx.query('commit')
    await blocked
  })
})
