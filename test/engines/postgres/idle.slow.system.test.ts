import { AsyncResource } from 'node:async_hooks'
import pg from 'pg'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest'
import { Dure } from '../../../src/app/dure.ts'
import { postgres } from '../../../src/engines/postgres/postgres.ts'
import { grantsSql } from '../../../src/engines/postgres/schema/grants.ts'
import { REMOVED_ROWS_MAX } from '../../../src/engines/postgres/schema/housekeeping.ts'
import { text, utf8 } from '../../../src/foundation/bytes.ts'
import type { KeyRange, KeyValueStore } from '../../../src/ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import { pause } from '../../../src/proof/clusters/wait-for.ts'
import { createOldSchema } from '../../support/releases/old-schemas.ts'
import { ask } from '../../support/servers/ask.ts'
import { migrateSchema } from '../../support/servers/migrate-schema.ts'
import { requirePooler, startPooler } from '../../support/servers/pooler.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'
import { TcpDoor } from '../../support/servers/tcp-door.ts'
import { waitingWith } from '../../support/waiting.ts'

const VALUE = utf8('1')

/** Tests that write a past time into a row must also discard the watermarks, below which no row is expected. */
const FORGET_WATERMARKS = 'delete from dure.swept'

const { untilPasses } = waitingWith({ timeoutMs: 30_000, intervalMs: 20 })

describe.runIf(requirePostgres())('what idle clients cost on PostgreSQL', { timeout: 60_000 }, () => {
  const server = new PostgresServer()
  let cleanup: AsyncDisposableStack
  let schema: string
  let schemaCount = 0
  /** Every statement that a client of pg in this process has sent during the test. */
  let statements: string[]

  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())
  beforeEach(() => {
    cleanup = new AsyncDisposableStack()
    schema = `idle${++schemaCount}`
    statements = []
    const { query } = pg.Client.prototype
    vi.spyOn(pg.Client.prototype, 'query').mockImplementation(function (this: pg.Client, ...args: unknown[]) {
      const [config] = args as [string | { readonly text: string }]
      statements.push(typeof config === 'string' ? config : config.text)
      return Reflect.apply(query, this, args)
    })
  })
  afterEach(async () => {
    await cleanup.disposeAsync()
    vi.restoreAllMocks()
  })

  const open = async (url = server.url) => cleanup.use(await postgres({ url, schema }).open())
  const sql = (query: string) => ask(server.url, query.replaceAll('dure.', `${schema}.`))
  const count = async (rows: string) => Number((await sql(`select count(*) from ${rows}`))[0]!.count)
  const sent = (pattern: RegExp) => statements.filter((statement) => pattern.test(statement)).length
  const feedReads = () => sent(/width_bucket/)
  const untilRegistered = (ranges: number) =>
    untilPasses(async () => expect(await count('dure.watcher')).toBe(ranges))

  /** Collects the keys that a watch delivers. */
  async function follow(store: KeyValueStore, range: KeyRange): Promise<readonly string[]> {
    const watch = cleanup.use(store.watch(range))
    await watch.ready
    const keys: string[] = []
    void (async () => {
      for await (const { key } of watch) keys.push(text(key))
    })()
    return keys
  }

  /** Receives the notifications of all registered ranges, on a connection of the test. */
  async function overhear(): Promise<() => Promise<readonly string[]>> {
    const client = new pg.Client(server.url)
    await client.connect()
    cleanup.defer(() => client.end())
    const ids: string[] = []
    client.on('notification', ({ payload }) => ids.push(payload!))
    for (const { channel } of await sql('select distinct channel from dure.watcher'))
      await client.query(`listen ${channel}`)
    return async () => {
      // The server delivers pending notifications when a statement ends.
      for (let i = 0; i < 2; i++) await client.query('select')
      return ids.splice(0).filter((id) => id !== 'probe')
    }
  }

  test('a commit starts no parallel workers, however cheap the planner finds them', async () => {
    await (await open()).put(utf8('a'), VALUE)
    await sql(
      `insert into dure.change select -n, 1, 'k', 'v' from generate_series(1, 20000) as n; analyze dure.change`,
    )
    const client = new pg.Client(server.url)
    await client.connect()
    cleanup.defer(() => client.end())
    const plans: string[] = []
    client.on('notice', ({ message }) => plans.push(message ?? ''))
    await client.query(`load 'auto_explain'; set auto_explain.log_min_duration = 0; set auto_explain.log_level = notice;
      set auto_explain.log_nested_statements = on; set parallel_setup_cost = 0; set parallel_tuple_cost = 0;
      set min_parallel_index_scan_size = 0; set min_parallel_table_scan_size = 0`)
    const request = { compare: [], ranges: [], operations: [{ kind: 'put', key: 'Yg==', value: 'MQ==' }] }
    await client.query(`select ${schema}.commit(9, null, 0, $1)`, [JSON.stringify([request])])
    expect(plans.filter((plan) => plan.includes('pg_notify('))).toHaveLength(1)
    expect(plans.filter((plan) => plan.includes('Gather'))).toEqual([])
  })

  test('a commit notifies exactly the ranges that contain one of its keys', async () => {
    const [writer, reader] = [await open(), await open()]
    const ranges: KeyRange[] = [
      prefixRange(utf8('a\0')),
      prefixRange(utf8('a\0b\0')),
      prefixRange(utf8('a\0b\0c\0')),
      prefixRange(utf8('ab')),
      { from: utf8('a\0b\0c'), to: utf8('a\0c') },
      { from: utf8('a\0b\0'), to: utf8('b') },
      { from: utf8('y\0'), to: undefined },
    ]
    const followed: (readonly string[])[] = []
    for (const range of ranges) followed.push(await follow(reader, range))
    await untilRegistered(ranges.length)
    const notified = await overhear()
    const keys = ['a', 'a\0', 'a\0b', 'a\0b\0', 'a\0b\0c\0d', 'a\0c', 'abc', 'b', 'x\0y\0', 'z']
    const contains = ({ from, to }: KeyRange, key: string) => key >= text(from) && (!to || key < text(to))
    for (const key of keys) {
      await writer.put(utf8(key), VALUE)
      const ids = ranges.flatMap((range, i) => (contains(range, key) ? [`${i + 1}`] : []))
      expect((await notified()).toSorted(), JSON.stringify(key)).toEqual(ids)
    }
    await untilPasses(() =>
      expect(followed).toEqual(ranges.map((range) => keys.filter((key) => contains(range, key)))),
    )
  })

  test('commits outside their ranges cause no reads by other clients', async () => {
    const writer = await open()
    for (let i = 0; i < 4; i++) await follow(await open(), prefixRange(utf8(`idle${i}\0`)))
    await untilRegistered(4)
    const [before, startMs] = [feedReads(), performance.now()]
    for (let i = 0; i < 100; i++) await writer.put(utf8(`busy\0${i}`), VALUE)
    // Each client may still read after its registration, and polls every five seconds.
    expect(feedReads() - before).toBeLessThanOrEqual(
      4 * (2 + Math.ceil((performance.now() - startMs) / 5_000)),
    )
  })

  test('a hundred watches share their reads, also of a burst that is longer than a page', async () => {
    const store = await open()
    const names = Array.from({ length: 100 }, (_, i) => `${i}\0`)
    const followed = await Promise.all(names.map((name) => follow(store, prefixRange(utf8(name)))))
    await untilRegistered(100)
    const keysOf = (name: string) => Array.from({ length: 8 }, (_, i) => `${name}${i}`)
    const before = feedReads()
    const commitOf = (name: string) =>
      store.commit({ operations: keysOf(name).map((key) => ({ kind: 'put', key: utf8(key), value: VALUE })) })
    await Promise.all(names.map(commitOf))
    await untilPasses(() => expect(followed).toEqual(names.map(keysOf)))
    expect(feedReads() - before).toBeLessThan(20)
  })

  test('a range that is registered during a commit learns of that commit', async () => {
    const store = await open()
    await store.cursor()
    const writer = new pg.Client(server.url)
    await writer.connect()
    cleanup.defer(() => writer.end())
    const operations = [{ kind: 'put', key: btoa('a'), value: '' }]
    await writer.query('begin')
    await writer.query(`select ${schema}.commit(9, null, 0, $1)`, [
      JSON.stringify([{ compare: [], ranges: [], operations }]),
    ])
    const keys = await follow(store, prefixRange(utf8('a')))
    await untilPasses(() => expect(sent(/register_ranges/)).toBeGreaterThan(0))
    expect(await count('dure.watcher')).toBe(0)
    await writer.query('commit')
    await untilPasses(() => expect(keys).toEqual(['a']))
    await untilRegistered(1)
  })

  test('a watch survives a lost notification and the loss of its listening connection', async () => {
    const store = await open()
    const keys = await follow(store, prefixRange(utf8('a')))
    await untilRegistered(1)
    await sql('delete from dure.watcher')
    await store.put(utf8('a1'), VALUE)
    await untilPasses(() => expect(keys).toEqual(['a1']))
    await sql("select pg_terminate_backend(pid) from pg_stat_activity where query like 'listen %'")
    await store.put(utf8('a2'), VALUE)
    await untilPasses(() => expect(keys).toEqual(['a1', 'a2']))
    await untilRegistered(1)
  })

  test('missing privileges for expiry and notifications are each reported once, and watches still work', async () => {
    await using owner = await open()
    await owner.cursor()
    await sql(`create role limited login; ${grantsSql(schema, 'limited')}
      revoke all on dure.expirer, dure.watcher from limited; grant select on dure.watcher to limited`)
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    const store = await open(server.url.replace('app@', 'limited@'))
    const keys = await follow(store, prefixRange(utf8('a')))
    const before = sent(/register_ranges\(\$/)
    await untilPasses(() => expect(sent(/register_ranges\(\$/)).toBeGreaterThan(before + 2))
    await store.put(utf8('a'), VALUE)
    await untilPasses(() => expect(keys).toEqual(['a']))
    await expect
      .poll(() => warn.mock.calls.map(([message]) => message).toSorted())
      .toEqual([
        expect.stringMatching(/cannot register for notifications.*table watcher.*dure migrate --sql/),
        expect.stringMatching(/cannot remove expired.*table expirer.*dure migrate --sql/),
      ])
  })

  test('fifty idle queues cost at most three statements a second, and a job still starts', async () => {
    const dure = new Dure(await open())
    const done: string[] = []
    const queues = Array.from({ length: 50 }, (_, i) => dure.queue<string>(`q${i}`))
    cleanup.use(dure)
    await Promise.all(queues.map((queue) => queue.work(({ data }) => void done.push(data))))
    // A worker watches the jobs and the schedules of its queue.
    await untilRegistered(100)
    const [before, startMs] = [statements.length, performance.now()]
    // Longer than the interval at which a worker scans a queue that has jobs.
    await pause(6_000)
    expect(statements.length - before).toBeLessThanOrEqual(2 + (3 * (performance.now() - startMs)) / 1_000)
    await cleanup
      .use(new Dure(await open()))
      .queue<string>('q7')
      .add('job')
    await untilPasses(() => expect(done).toEqual(['job']))
  })

  test('a client without a worker, watch or lease sends nothing, and still reads no expired row', async () => {
    const dure = cleanup.use(new Dure(await open()))
    const keys = dure.keyspace<number>('k')
    await dure.queue('mails').add(1)
    await (await dure.lease({ ttlMs: 60_000 })).release()
    await keys.put('a', 1, { ttlMs: 100 })
    await untilPasses(async () => expect(await count('dure.expirer')).toBe(0))
    await keys.put('b', 1, { ttlMs: 1_000 })
    await pause(700)
    statements.length = 0
    // Longer than the slowest poll.
    await pause(5_500)
    expect(statements).toEqual([])
    expect((await keys.get('b')).exists).toBe(false)
  })

  test('a read waits for the removal of its overdue rows, and other reads pass a held write lock', async () => {
    const store = await open()
    for (const key of ['expired', 'leased', 'live']) await store.put(utf8(key), VALUE)
    await sql(`update dure.entry set due = now() - interval '1 hour' where key = 'expired';
      update dure.entry set lease = 7 where key = 'leased';
      insert into dure.lease overriding system value values (7, '1s', now() - interval '1 hour'); ${FORGET_WATERMARKS}`)
    const holder = new pg.Client(server.url)
    await holder.connect()
    cleanup.defer(() => holder.end())
    await holder.query(`begin; select ${schema}.commit(null, 0, '[]')`)
    const keysOf = async (limit?: number): Promise<string[]> => {
      const keys: string[] = []
      for await (const { key } of store.range({ from: utf8('a') }, limit ? { limit } : {}))
        keys.push(text(key))
      return keys
    }
    const reads = [store.get(utf8('expired')), store.get(utf8('leased')), keysOf(), keysOf(10)]
    expect((await store.get(utf8('live'))).exists).toBe(true)
    await expect(store.get(utf8('expired'), { timeoutMs: 1_500 })).rejects.toThrow(/write lock is held/)
    await holder.query('rollback')
    expect(await Promise.all(reads)).toMatchObject([{ exists: false }, { exists: false }, ['live'], ['live']])
  })

  test('a read that follows the first watch at once returns no expired row', async () => {
    const store = await open()
    await store.put(utf8('a'), VALUE)
    await sql(`update dure.entry set due = now() - interval '1 hour'; ${FORGET_WATERMARKS}`)
    cleanup.use(store.watch(prefixRange(utf8('z'))))
    expect((await store.get(utf8('a'))).exists).toBe(false)
  })

  test('two of many clients poll for expiry, and the standby takes over when the expirer dies', async () => {
    const door = cleanup.use(await TcpDoor.before(new URL(server.url).host))
    const expirer = await postgres({ url: server.url.replace(/127.*(?=\/)/, door.endpoint), schema }).open()
    cleanup.defer(() => expirer.close({ timeoutMs: 0 }))
    await expirer.lease({ ttlMs: 60_000 })
    await untilPasses(async () => expect(await count('dure.expirer')).toBe(1))
    const others = await Promise.all(Array.from({ length: 8 }, () => open()))
    await Promise.all(others.map((store) => store.lease({ ttlMs: 60_000 })))
    const [before, startMs] = [sent(/poll_expiry\(\$/), performance.now()]
    await pause(1_500)
    const seconds = (performance.now() - startMs) / 1_000
    expect(sent(/poll_expiry\(\$/) - before).toBeLessThanOrEqual(
      2 * (1 + 2 * seconds) + 8 * Math.ceil(seconds / 5),
    )

    const [{ client: dead }] = (await sql('select client from dure.expirer where rank = 0')) as [
      { client: string },
    ]
    await expirer.put(utf8('leased'), VALUE, { lease: await expirer.lease({ ttlMs: 1_000 }) })
    await door[Symbol.asyncDispose]()
    await untilPasses(async () => expect((await others[0]!.get(utf8('leased'))).exists).toBe(false))
    await untilPasses(async () =>
      expect(await count(`dure.expirer where rank = 0 and client <> '${dead}'`)).toBe(1),
    )
  })

  test('a lock is handed over without a read, but not on the deletion of an earlier row of its holder', async () => {
    const store = await open()
    const [holder, waiter] = [cleanup.use(new Dure(await open())), cleanup.use(new Dure(store))]
    // As if the waiter's row had been written late, after it took its cursor.
    vi.spyOn(store, 'cursor').mockResolvedValueOnce(await store.cursor())
    const [watch, range] = [vi.spyOn(store, 'watch'), vi.spyOn(store, 'range')]
    await holder.lock('l', () => undefined)
    let isHeld = false
    // Bound outside the holder's lock, so that the wait does not count as nested.
    const wait = AsyncResource.bind(() => waiter.lock('l', () => void (isHeld = true), { waitMs: 30_000 }))
    const { waiting } = await holder.lock('l', async () => {
      const waiting = wait()
      await untilPasses(() => expect(isHeld || watch.mock.calls.length > 1).toBe(true))
      expect(isHeld).toBe(false)
      range.mockClear()
      return { waiting }
    })
    await waiting
    expect(range).not.toHaveBeenCalled()
  })

  test('long ranges reuse one connection, and replace it when it has broken', async () => {
    const store = await open()
    const keys = Array.from({ length: 10 }, (_, i) => `${i}`)
    await store.commit({ operations: keys.map((key) => ({ kind: 'put', key: utf8(key), value: VALUE })) })
    const scan = async (rowsMax: number) => {
      const found: string[] = []
      for await (const { key } of store.range({ from: utf8('0'), to: undefined }, { pageSize: 3 }))
        if (found.push(text(key)) === rowsMax) break
      return found
    }
    await scan(1)
    const connect = vi.spyOn(pg.Client.prototype, 'connect')
    for (let i = 1; i <= 20; i++) expect(await scan(i)).toEqual(keys.slice(0, i))
    // The pool may grow for the expiry poll.
    expect(connect.mock.calls.length).toBeLessThanOrEqual(1)
    await expect
      .poll(() => sql("select pg_terminate_backend(pid) from pg_stat_activity where query = 'rollback'"))
      .toHaveLength(1)
    await untilPasses(async () => expect(await count("pg_stat_activity where query = 'rollback'")).toBe(0))
    expect(await scan(10)).toEqual(keys)
  })

  test('each commit removes a bounded number of old rows, until none is left', async () => {
    const store = await open()
    const from = await store.cursor()
    await store.put(utf8('a'), VALUE)
    const rows = `generate_series(1, ${2 * REMOVED_ROWS_MAX + 100}) as i`
    await sql(`insert into dure.change select 1, 1 + i, 'k', null from ${rows};
      insert into dure.answer select i, '', true, '{}', now() from ${rows};
      insert into dure.last_batch select gen_random_uuid(), 1, '{}', now() - interval '2 days' from ${rows};
      update dure.moment set commit = 1, at = now() - interval '61 minutes';
      update dure.swept set cleaned_at = now() - interval '61 minutes'`)
    const old = ['dure.change where commit = 1', 'dure.answer', 'dure.last_batch where batch = 1']
    await store.put(utf8('a'), VALUE)
    for (const table of old) expect(await count(table), table).toBeGreaterThan(REMOVED_ROWS_MAX)
    await expect(store.watch(prefixRange(utf8('a')), { from }).ready).rejects.toMatchObject({
      code: 'compacted',
    })
    for (let i = 0; i < 2; i++) await store.put(utf8('a'), VALUE)
    for (const table of old) expect(await count(table), table).toBe(0)
    expect(await count('dure.moment')).toBe(2)
  })

  test('a backlog of expired entries is removed in several commits', async () => {
    await (await open()).lease({ ttlMs: 60_000 })
    await sql(`insert into dure.entry
      select int4send(i), '', 1, now() - interval '1 hour' from generate_series(1, ${2 * REMOVED_ROWS_MAX + 1}) as i;
      ${FORGET_WATERMARKS}`)
    await untilPasses(async () => expect(await count('dure.entry')).toBe(0))
    expect(await count('(select distinct commit from dure.change) as commits')).toBe(3)
  })

  test('a schema of df238f8 is migrated under a publication of all tables, and then delivers changes', async () => {
    await createOldSchema(server.url, 'df238f8', schema)
    await sql('create publication everything for all tables')
    cleanup.defer(async () => void (await sql('drop publication everything')))
    await migrateSchema(server.url, schema)
    const today = await open()
    const seen = await follow(today, prefixRange(utf8('a')))
    await sql(`delete from dure.moment; insert into dure.moment values (0, now() - interval '1 hour');
      update dure.swept set cleaned_at = now() - interval '1 hour'`)
    await today.put(utf8('a2'), VALUE)
    await today.put(utf8('a3'), VALUE)
    await untilPasses(() => expect(seen).toEqual(['a2', 'a3']))
  })

  test.runIf(requirePooler())(
    'behind PgBouncer in transaction mode, watches and expiry work without a LISTEN',
    async () => {
      const url = await startPooler(server.url, cleanup)
      const [first, second] = [await open(url), await open(url)]
      const keys = await follow(first, prefixRange(utf8('a')))
      await second.put(utf8('a'), VALUE, { ttlMs: 300 })
      await untilPasses(() => expect(keys).toEqual(['a', 'a']))
      await untilPasses(() => expect(sent(/pg_stat_activity/)).toBeGreaterThan(0))
      await pause(300)
      expect(sent(/^listen/)).toBe(0)
    },
  )

  test.runIf(requirePooler())('behind PgBouncer in session mode, watches are notified', async () => {
    const store = await open(await startPooler(server.url, cleanup, 'session'))
    await follow(store, prefixRange(utf8('a')))
    await untilRegistered(1)
  })
})
