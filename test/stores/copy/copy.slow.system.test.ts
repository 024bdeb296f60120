import { existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import pg from 'pg'
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { readActivity } from '../../../src/blocks/queue/inspect.ts'
import { TestCluster } from '../../../src/cli/testing/command-line.ts'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { connectRemote } from '../../../src/cluster/client/remote/connect-remote.ts'
import { PostgresSink } from '../../../src/engines/postgres/copy/postgres-sink.ts'
import { postgres as database } from '../../../src/entries/databases.ts'
import { etcd } from '../../../src/entries/etcd.ts'
import { type Dure, type OpenOptions, open } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { internal } from '../../../src/foundation/internal.ts'
import { expectContent, first } from '../../support/block-suites/blob-suite.ts'
import { EtcdCluster, etcdPrograms, requireEtcd } from '../../support/servers/etcd-cluster.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { OrdersAndPayments, WELCOME_GIFT } from './orders-and-payments.ts'

const SOON = { timeout: 30_000, interval: 50 }
const DAY_MS = 86_400_000
const root = temporaryDirectory('copy-test')
afterEach(() => vi.restoreAllMocks())

const run = (...args: readonly string[]) => runInProcess(args)

async function copy(from: string, to: string, ...flags: readonly string[]) {
  const { code, stdout, stderr } = await run('copy', '--from', from, '--to', to, ...flags, '--json')
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' })
  return JSON.parse(stdout)
}

async function using<Result>(options: OpenOptions, use: (dure: Dure) => Promise<Result>): Promise<Result> {
  await using dure = await open(options)
  return await use(dure)
}

const all = async <Item>(items: AsyncIterable<Item>): Promise<Item[]> => {
  const found: Item[] = []
  for await (const item of items) found.push(item)
  return found
}

const sagaOf = (dure: Dure) => dure.saga<number, unknown>('trip', async (steps) => steps.receive('go'))
const streamsOf = (dure: Dure) =>
  dure.eventStore<number, number>('sums', { initial: 0, evolve: (sum, add) => sum + add })

const answersOf = (dure: Dure) => dure.cache('answers', { ttlMs: DAY_MS, storeTimeoutMs: 30_000 })

const usersOf = (dure: Dure) =>
  dure.keyspace<string>('users', { indexes: { email: { by: (email) => email, unique: true } } })

/** The highest fencing token or version that the store issues now. */
async function tokenOf(dure: Dure, above = 0): Promise<number> {
  const lease = await dure.lease({ ttlMs: 10_000 })
  const tokens = [lease.token, await dure.lock('door', async ({ token }) => token)]
  await lease.release()
  expect(Math.min(...tokens)).toBeGreaterThan(above)
  return Math.max(...tokens)
}

async function seed(dure: Dure) {
  const { version } = await dure.keyspace('cities').put('서울', { people: 9_602_000 })
  await dure.keyspace('cache').put('long', 1, { ttlMs: DAY_MS })
  await answersOf(dure).set('a', 42)
  await usersOf(dure).put('ann', 'ann@example.com')
  // This writer does not know the index.
  await dure.keyspace('users', { allowDuplicates: ['email'] }).put('bob', 'bob@example.com')
  await dure.queue('mails').add('hello')
  await dure.blobs('models').put('a', first, { ttlMs: DAY_MS / 2 })
  await dure.topic('clicks').publish(1)
  await streamsOf(dure).decide('a', () => [2, 3])
  await sagaOf(dure).start(1, { id: 'one' })
  return { version, token: await tokenOf(dure) }
}

async function expectSeeded(dure: Dure, { version, token }: Awaited<ReturnType<typeof seed>>): Promise<void> {
  await tokenOf(dure, token)
  expect(await dure.keyspace('cities').get('서울')).toMatchObject({ value: { people: 9_602_000 }, version })
  expect((await dure.keyspace('cache').get('long')).value).toBe(1)
  expect(await answersOf(dure).get('a')).toBe(42)
  for (const name of ['ann', 'bob'])
    expect(await usersOf(dure).index('email').get(`${name}@example.com`)).toMatchObject({ key: name })
  await dure.blobs('models').collect()
  await expectContent(dure.blobs('models'), 'a', first)
  const seen: unknown[] = []
  await dure.topic('clicks').publish(2)
  await using _group = await dure.topic('clicks').subscribe('seen', ({ data }) => void seen.push(data))
  await using _worker = await dure.queue('mails').work(({ data }) => void seen.push(data))
  await expect.poll(() => seen.toSorted(), SOON).toEqual([1, 2, 'hello'])
  await streamsOf(dure).decide('a', () => [4])
  expect((await streamsOf(dure).get('a')).state).toBe(9)
  await using _runner = await sagaOf(dure).work()
  await sagaOf(dure).get('one').send('go', 'gone')
  expect(await sagaOf(dure).get('one').result()).toBe('gone')
}

test.each([
  [['--to', 'b'], 'needs both --from and --to'],
  [['--from', join(root, 'none'), '--to', join(root, 'b')], 'there is no store in'],
  [['--from', '127.0.0.1:7001', '--to', 'b'], 'names no store'],
  [['--from', 'mysql://app:secret@127.0.0.1/shop', '--to', 'b'], 'names no store'],
  [['--from', 'a', '--to', 'http://127.0.0.1:8080'], 'a running cluster cannot be a target'],
  [['--from', 'a', '--to', 'etcd://127.0.0.1:2379'], 'etcd cannot be a target'],
  [['--from', 'a', '--to', 'postgres://app:secret@127.0.0.1/shop', '--embedded'], 'omit --embedded'],
])('copy %j is refused', async (args, message) => {
  const { code, stderr } = await run('copy', ...args)
  expect({ code, stderr }).toEqual({ code: 64, stderr: expect.stringContaining(message) })
  expect(stderr).not.toContain('secret')
})

describe.runIf(requirePostgres())('dure copy', { timeout: 120_000 }, () => {
  const server = new PostgresServer()
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())
  const inSchema = (schema: string): OpenOptions => ({ engine: postgres({ url: server.url, schema }) })

  async function sql(text: string): Promise<pg.QueryResultRow[]> {
    const client = new pg.Client({ connectionString: server.url })
    await client.connect()
    return (await client.query(text).finally(() => client.end())).rows
  }

  test('a shop moves from a directory to PostgreSQL to a cluster with work in flight, and every order is paid once', async () => {
    const directory = join(root, 'shop')
    const cluster = await TestCluster.create()
    onTestFinished(() => cluster.dispose())
    let placed = 0
    let token = 0
    const balance = (dure: Dure) => new OrdersAndPayments(dure).balance()

    /** Stops the payments first, so that the later orders are in flight when the store is copied. */
    async function trade(dure: Dure, isLast = false): Promise<void> {
      token = await tokenOf(dure, token)
      const shop = new OrdersAndPayments(dure)
      if (placed === 0) await shop.signUp()
      await shop.openWallets()
      await expect.poll(() => balance(dure), SOON).toBeDefined()
      await shop.recordPayments()
      const paying = await shop.payOrders()
      const place = async (): Promise<void> => {
        for (let i = 0; i < 10; i++) await shop.place(`${placed++}`)
      }
      await place()
      if (isLast) return expect.poll(() => shop.states(), SOON).toEqual(Array(placed).fill('paid'))
      await expect.poll(() => balance(dure), SOON).toBeLessThan(WELCOME_GIFT - placed + 10)
      await paying[Symbol.asyncDispose]()
      await place()
      expect(await shop.states()).toContain('placed')
    }

    await using({ directory }, trade)
    await copy(directory, server.url, '--to-schema', 'shop')
    await using(inSchema('shop'), trade)
    await copy(
      server.url,
      cluster.directory,
      '--from-schema',
      'shop',
      '--nodes',
      '3',
      '--base-port',
      `${cluster.basePort}`,
    )
    await cluster.up()
    const connect = [1, 2, 3].map((node) => `127.0.0.1:${cluster.basePort + 100 + node}`)
    await using({ connect }, async (dure) => {
      await trade(dure, true)
      expect(await balance(dure)).toBe(WELCOME_GIFT - 50)
      await dure.createKeyspace('likes', { type: 'counter', copies: 2, write: 2, read: 1 })
      await dure.createKeyspace('visits', { split: 'ring', partitions: 2 })
      await dure.createKeyspace('ledger', { copy: 'primary' })
      await dure.keyspace<number>('likes').update('a', (count) => count.add(7))
      for (const name of ['visits', 'ledger']) await dure.keyspace(name).put('a', 7)
    })

    const names = ['--keyspace', 'cache', '--to-keyspace']
    await cluster.run('put', 'a', '1', '--keyspace', 'cache', '--ttl', '1h')
    expect(await cluster.json('copy', ...names, 'cache-2')).toMatchObject({ expiring: 1, warnings: [] })
    const remote = await runInProcess(['copy', ...names, 'cache-3', '--connect', `${connect}`], {
      connect: connectRemote,
    })
    expect(remote).toMatchObject({
      code: 0,
      stderr: expect.stringContaining('1 key kept the remaining TTL'),
    })

    const refused = await run('copy', '--from', cluster.directory, '--to', server.url, '--to-schema', 'back')
    const omit = 'keyspace:ledger,keyspace:likes,keyspace:visits'
    expect(refused).toMatchObject({ code: 64, stderr: expect.stringContaining(`add --omit ${omit}`) })
    expect(await sql("select from pg_namespace where nspname = 'back'")).toEqual([])
    expect(
      (await copy(cluster.directory, server.url, '--to-schema', 'back', '--omit', omit)).left_behind,
    ).toHaveLength(3)
    expect(await using(inSchema('back'), balance)).toBe(WELCOME_GIFT - 50)

    await copy(`http://127.0.0.1:${cluster.basePort}`, join(root, 'shop-again'), '--embedded')
    await using({ directory: join(root, 'shop-again') }, async (dure) => {
      await tokenOf(dure, token)
      for (const name of ['likes', 'visits', 'ledger'])
        expect((await dure.keyspace(name).get('a')).value).toBe(7)
    })
    await copy(join(root, 'shop-again'), join(root, 'shop-spread'), '--nodes', '3')
  })

  test('rows keep their versions and TTLs, blocks continue, and staged jobs are included', async () => {
    const [from, to] = [join(root, 'round'), join(root, 'round-again')]
    const seeded = await using({ directory: from }, seed)
    await copy(from, server.url, '--to-schema', 'round')
    // The key with a TTL, and the two rows of the cached value.
    expect(await sql("select from round.entry where due > now() + interval '23 hours'")).toHaveLength(3)
    // A failover has advanced the counter beyond 32 bits, and an SQL client has added a job.
    await sql("update round.state set commits = commits + 10000000000; select round.add_job('staged', '7')")
    await copy(server.url, server.url, '--from-schema', 'round', '--to-schema', 'round2')
    await sql(
      "insert into round2.entry values ('cache'::bytea || '\\x00' || 'short', '1', 1, now() + interval '3 seconds')",
    )
    await copy(server.url, to, '--from-schema', 'round2', '--embedded')
    await using({ directory: to }, async (dure) => {
      await expectSeeded(dure, { ...seeded, token: 10_000_000_000 })
      await new Promise((resolve) => dure.queue('staged').work(resolve))
      await expect.poll(async () => (await all(dure.keyspace('cache').list())).length, SOON).toBe(1)
    })
  })

  test('an interrupted copy cannot be opened, and resumes', async () => {
    const from = join(root, 'large')
    const seeded = await using({ directory: from }, async (dure) => {
      await Promise.all(
        Array.from({ length: 20 }, (_, i) => dure.keyspace('pages').put(`${i}`, 'x'.repeat(100_000))),
      )
      return seed(dure)
    })
    const { write } = PostgresSink.prototype
    const interrupt = new AbortController()
    vi.spyOn(PostgresSink.prototype, 'write').mockImplementation(async function (
      this: PostgresSink,
      records,
    ) {
      await write.call(this, records)
      if (records.some(({ kind }) => kind === 'row')) interrupt.abort()
    })
    const args = ['copy', '--from', from, '--to', server.url, '--to-schema', 'large']
    expect((await runInProcess(args, { interrupted: interrupt.signal })).code).not.toBe(0)
    await expect(using(inSchema('large'), (dure) => dure.keyspace('pages').get('0'))).rejects.toThrow(
      'has not finished',
    )
    const { rows, resumed_rows: resumed } = await copy(from, server.url, '--to-schema', 'large')
    expect(resumed).toBeGreaterThan(0)
    expect(resumed).toBeLessThan(rows)
    expect(await run(...args)).toMatchObject({ code: 64, stderr: expect.stringContaining('is not empty') })
    await using(inSchema('large'), (dure) => expectSeeded(dure, seeded))
  })

  test('a source that is in use, or written during the copy, and a target that differs are refused', async () => {
    await using dure = await open(inSchema('busy'))
    const lease = await dure.lease({ ttlMs: 60_000 })
    await dure.keyspace('k').put('leased', 1, { lease })
    await dure.keyspace('k').put('plain', 1)
    const args = [
      'copy',
      '--rehearsal',
      '--from',
      server.url,
      '--from-schema',
      'busy',
      '--to',
      server.url,
      '--to-schema',
      'busy2',
    ]
    expect(await run(...args, '--wait-ms', '0')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('is still in use (live leases: 1'),
    })

    const { records } = PostgresSink.prototype
    async function failsAfter(disturb: () => Promise<unknown>, message: string): Promise<void> {
      vi.spyOn(PostgresSink.prototype, 'records').mockImplementationOnce(async function* (
        this: PostgresSink,
      ) {
        await disturb()
        yield* records.call(this)
      })
      expect((await run(...args, '--allow-connected')).stderr).toContain(message)
      expect(await sql('select from busy2.entry')).toEqual([])
    }
    await failsAfter(() => dure.keyspace('k').put('plain', 2), 'was written during the copy')
    await failsAfter(() => dure.keyspace('k').put('new', 2, { ttlMs: DAY_MS }), 'was written during the copy')
    await failsAfter(() => sql("update busy2.entry set value = '3'"), 'should hold 2 rows')
    expect((await run(...args, '--allow-connected')).stderr).toContain('verified  2 rows')

    vi.spyOn(PostgresSink.prototype, 'records').mockImplementationOnce(async function* (this: PostgresSink) {
      await sql("update busy3.entry set value = '3'")
      await sql('update busy3.state set commits = commits + 1')
      yield* records.call(this)
    })
    expect((await run(...args.with(-1, 'busy3'), '--allow-connected')).stderr).toContain('a program wrote to')
    expect(await sql('select from busy3.entry')).toHaveLength(2)
  })

  test('a keyspace copy keeps TTLs, also of expired rows that are not yet removed', async () => {
    await using(inSchema('dure'), (dure) => dure.keyspace('cache').put('long', 1, { ttlMs: DAY_MS }))
    await sql(
      "insert into dure.entry select 'cache'::bytea || '\\x00' || i::text::bytea, '1', 1, now() from generate_series(1, 2000) i",
    )
    const names = ['--keyspace', 'cache', '--to-keyspace', 'cache-2']
    expect(await run('copy', ...names, '--postgres', server.url)).toMatchObject({ code: 0 })
    const copied = "select from dure.entry where key like 'cache-2%'"
    expect(await sql(`${copied} and due > now() + interval '23 hours'`)).toHaveLength(1)
    expect(await sql(`${copied} and due is null`)).toEqual([])
  })

  test('the time that a directory was closed counts against TTLs, but not against idempotency records', async () => {
    const directory = join(root, 'closed')
    const now = Date.now
    const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() - DAY_MS / 2)
    await using({ directory }, async (dure) => {
      await dure.keyspace('sessions').put('a', 1, { ttlMs: DAY_MS })
      await dure.transact(() => 1, { idempotencyKey: 'a' })
    })
    clock.mockRestore()
    await copy(directory, server.url, '--to-schema', 'closed')
    const hoursLeft = (prefix: string) =>
      sql(
        `select (extract(epoch from due - now()) / 3600)::int as hours from closed.entry where key like '${prefix}%'`,
      )
    expect(await hoursLeft('sessions')).toEqual([{ hours: 12 }])
    expect(await hoursLeft('+once')).toEqual([{ hours: 24 }])
  })

  test('queue activity survives a backup, a restore and a copy in both directions', async () => {
    const [from, file, restored, back] = ['', '.dure', '-restored', '-back'].map((end) =>
      join(root, `activity${end}`),
    ) as [string, string, string, string]
    const doneIn = async (dure: Dure) => (await readActivity(dure[internal].context, 'mails')).total.done
    const workOne = async (dure: Dure): Promise<void> => {
      await using _worker = await dure.queue('mails').work(() => {})
      await (await dure.queue('mails').add(1)).result()
    }
    await using({ directory: from }, workOne)
    await using({ directory: from }, (dure) => dure.backup(file))
    expect(await run('restore', file, '--into', restored, '--embedded')).toMatchObject({ code: 0 })
    await copy(restored, server.url, '--to-schema', 'activity')
    expect(
      await sql("select from activity.entry where key like '%activity%' and due is not null"),
    ).toHaveLength(1)
    await copy(server.url, back, '--from-schema', 'activity', '--embedded')
    await using({ directory: back }, workOne)
    expect(await using({ directory: restored }, doneIn)).toBe(1)
    expect(await using({ directory: back }, doneIn)).toBe(2)
  })

  test('the target finishes the two-phase transactions that the source left prepared', async () => {
    const [from, back] = [join(root, 'prepared'), join(root, 'prepared-back')]
    await sql('create table paid (id text primary key)')
    const preparedCount = async () => (await sql('select from pg_prepared_xacts')).length
    const never = new Promise<never>(() => {})
    const real = database(server.url)
    const source = await open({ directory: from })
    let finishing = 0
    // The coordinator stops after the decision of one transaction, and before that of another.
    const branches: typeof real.branches = {
      prepared: async () => [],
      async begin(id) {
        const branch = await real.branches.begin(id)
        return finishing === 0 ? branch : { ...branch, prepare: () => branch.prepare().then(() => never) }
      },
      finish() {
        finishing++
        return never
      },
    }
    const both = source.databases({ a: { ...real, branches }, b: { ...real, branches } })
    for (const [id, count] of [
      ['decided', 2],
      ['undecided', 4],
    ] as const) {
      const pay = both.transact(async ({ a, b }) => {
        await a.query('insert into paid values ($1)', [`${id} a`])
        await b.query('insert into paid values ($1)', [`${id} b`])
      })
      // It fails or hangs once the store is closed.
      pay.catch(() => undefined)
      await expect.poll(async () => finishing > 0 && (await preparedCount()), SOON).toBe(count)
    }
    await source.store.close({ timeoutMs: 0 })
    await copy(from, server.url, '--to-schema', 'prepared')
    await copy(server.url, back, '--from-schema', 'prepared', '--embedded')
    await using({ directory: back }, async (dure) => {
      await using _both = dure.databases({ a: database(server.url), b: database(server.url) })
      await expect.poll(preparedCount, SOON).toBe(0)
    })
    expect(await sql('select id from paid order by id')).toEqual([{ id: 'decided a' }, { id: 'decided b' }])
  })

  test('a restore into PostgreSQL recovers a running job and pauses the outbox, which a copy does not', async () => {
    const [from, file] = [join(root, 'drill'), join(root, 'drill.dure')]
    const seeded = await using({ directory: from }, async (dure) => {
      const [key, value] = [Buffer.from('+topic\0+mails\0'), Buffer.from('{}')]
      await dure.store.commit({ operations: [{ kind: 'append', key, value }] })
      const written = await seed(dure)
      await dure.queue('held').add(1)
      // The backup is taken while a worker holds the job.
      await new Promise((resolve) => dure.queue('held').work(() => dure.backup(file).then(resolve)))
      return written
    })
    const { stdout } = await run('restore', file, '--into', server.url, '--to-schema', 'drill', '--json')
    expect(JSON.parse(stdout)).toMatchObject({ complete: true, paused: [{ kind: 'outbox' }] })
    await using(inSchema('drill'), async (dure) => {
      await expectSeeded(dure, seeded)
      await new Promise((resolve) => dure.queue('held').work(resolve))
    })
    expect((await copy(from, server.url, '--to-schema', 'moved')).paused).toEqual([])
  })
})

test('a source without data is refused', async () => {
  const [from, to] = [join(root, 'empty'), join(root, 'empty-again')]
  await using({ directory: from }, async () => {})
  expect(await run('copy', '--from', from, '--to', to)).toMatchObject({
    code: 64,
    stderr: expect.stringContaining('has no data'),
  })
  expect(existsSync(to)).toBe(false)
})

test('a copy replaces what it cannot resume in a directory, and nothing else', async () => {
  const [from, to] = [join(root, 'plain'), join(root, 'plain-again')]
  const seeded = await using({ directory: from }, async (dure) => {
    expect((await run('copy', '--from', from, '--to', to)).stderr).toContain('another process is using')
    expect(existsSync(to)).toBe(false)
    return seed(dure)
  })
  mkdirSync(join(to, 'unfinished-restore', 'node-1'), { recursive: true })
  writeFileSync(join(to, 'unfinished-restore', 'copy.pid'), `${process.pid}`)
  await copy(from, to, '--embedded')
  expect(readdirSync(to)).not.toContain('unfinished-restore')
  expect((await run('copy', '--from', from, '--to', to)).stderr).toContain('is not empty')
  await using({ directory: to }, (dure) => expectSeeded(dure, seeded))
}, 60_000)

test.runIf(requireEtcd())(
  'a store is copied out of etcd, with its TTLs and without its leased rows',
  async () => {
    await using cluster = new EtcdCluster({ program: etcdPrograms[0]!, size: 1 })
    await cluster.start()
    await using source = await open({ engine: etcd({ endpoints: cluster.endpoints, keyPrefix: 'shop/' }) })
    const seeded = await seed(source)
    await source.keyspace('cache').put('leased', 1, { lease: await source.lease({ ttlMs: 60_000 }) })
    await source.keyspace('cache').put('short', 1, { ttlMs: 2_000 })
    const to = join(root, 'from-etcd')
    const args = ['copy', '--from', `etcd://${cluster.endpoints}`, '--embedded', '--allow-connected']
    for (const [flags, message] of [
      [['--from-prefix', 'other/'], 'has no data: check that --from-prefix (now "other/")'],
      [['--from-prefix', 'shop'], 'use --from-prefix "shop/"'],
      [[], 'use --from-prefix "shop/"'],
    ] as const)
      expect(await run(...args, '--to', to, ...flags)).toMatchObject({
        code: 64,
        stderr: expect.stringContaining(message),
      })
    await copy(`etcd://${cluster.endpoints}`, to, '--from-prefix', 'shop/', '--embedded', '--allow-connected')
    await using({ directory: to }, async (dure) => {
      await expectSeeded(dure, seeded)
      await expect.poll(async () => (await all(dure.keyspace('cache').list())).length, SOON).toBe(1)
    })
    expect((await run(...args, '--to', join(root, 'nested'), '--allow-nested')).stderr).toContain('verified')

    await using plain = await open({ engine: etcd({ endpoints: cluster.endpoints }) })
    await plain.keyspace('cache').put('long', 1, { ttlMs: DAY_MS })
    const names = ['--keyspace', 'cache', '--to-keyspace', 'cache-2']
    await plain.keyspace('cache').put('leased', 1, { lease: await plain.lease({ ttlMs: 60_000 }) })
    const { stderr } = await run('copy', ...names, '--etcd', `${cluster.endpoints}`)
    expect(stderr).toMatch(/1 key kept the remaining TTL.*left out 1 key on a lease/s)
    const { stdout } = await run('export', '--keyspace', 'cache-2', '--etcd', `${cluster.endpoints}`)
    // Keys share etcd leases, so each of the two puts added a sixteenth.
    expect(JSON.parse(stdout).ttl_ms / DAY_MS).toBeCloseTo((17 / 16) ** 2)
  },
  60_000,
)
