import { readFileSync } from 'node:fs'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { identityOf, locationInId } from '../../../../src/blocks/queue/job-id.ts'
import type { JobOptions } from '../../../../src/blocks/queue/job-options.ts'
import { DATA_BYTES_MAX, decodeJob, rowKey } from '../../../../src/blocks/queue/job-rows.ts'
import { hashOf } from '../../../../src/blocks/queue/keys/group-rows.ts'
import { newJob } from '../../../../src/blocks/queue/new-jobs.ts'
import { migrationSql } from '../../../../src/engines/postgres/migrate.ts'
import { Staging } from '../../../../src/engines/postgres/write/staging.ts'
import { type Dure, open } from '../../../../src/entries/index.ts'
import { postgres } from '../../../../src/entries/postgres.ts'
import { text, utf8 } from '../../../../src/foundation/bytes.ts'
import type { StoredRow } from '../../../../src/ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../../src/ports/key-value/prefix-range.ts'
import { nodeTime } from '../../../../src/runtime/node/node-time.ts'
import { createOldSchema } from '../../../support/releases/old-schemas.ts'
import { migrateSchema } from '../../../support/servers/migrate-schema.ts'
import { openOn } from '../../../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres } from '../../../support/servers/postgres-server.ts'

const PATIENT = { timeout: 30_000 }
const FUTURE_MS = Date.UTC(2100, 0, 1, 0, 0, 0, 123)

describe.runIf(requirePostgres())('the SQL function add_job', () => {
  const server = new PostgresServer()
  let dure: Dure
  beforeAll(async () => {
    await server.start()
    dure = await open({ engine: postgres({ url: server.url }) })
  })
  afterAll(async () => {
    await dure.close()
    await server[Symbol.asyncDispose]()
  })

  async function connect(url = server.url): Promise<pg.Client> {
    const client = new pg.Client({ connectionString: url })
    await client.connect()
    onTestFinished(() => client.end())
    return client
  }

  async function addJob(client: pg.Client, args: Record<string, unknown>, schema = 'dure'): Promise<string> {
    const all = { data: '1', ...args }
    const named = Object.keys(all).map((name, at) => `${name} => $${at + 1}`)
    const { rows } = await client.query(`select ${schema}.add_job(${named}) as id`, Object.values(all))
    return rows[0].id
  }

  test('jobs of one key that add_job and queue.add add in turns run in the order of the calls', async () => {
    const client = await connect()
    const queue = dure.queue<number>('in-turns', { perKey: { concurrency: 1 } })
    await client.query('begin')
    for (let at = 0; at < 100; at += 2) {
      await addJob(client, { queue: queue.name, data: `${at}`, key: 'acme' })
      await queue.add(at + 1, { key: 'acme', tx: client })
    }
    await client.query('commit')
    const ran: number[] = []
    await using _worker = await queue.work(({ data }) => void ran.push(data))
    await expect.poll(() => ran, PATIENT).toEqual([...Array(100).keys()])
  })

  const AWKWARD = '주문 "😀"\\\n'
  // Keys of more than 128 UTF-16 code units are hashed.
  const deduplications = [AWKWARD, '😀'.repeat(64), `${'😀'.repeat(64)}a`].flatMap((key) => [
    { idempotencyKey: key },
    { uniqueKey: key },
  ])
  const cases = [undefined, AWKWARD].flatMap((key) =>
    [{}, ...deduplications].flatMap((deduplication) =>
      [
        { priority: -9, name: AWKWARD, attempts: 10_000, backoffMs: 86_400_000 },
        { priority: 9, runAt: FUTURE_MS, backoffMs: 0.5 },
        { runAt: 0, backoffMs: 0, handlerTimeoutMs: 2 ** 31 - 1 },
      ].map((rest): JobOptions => ({ key, ...deduplication, ...rest })),
    ),
  )
  test.each([...cases.entries()])('it writes the rows of queue.add: %d %j', async (at, options) => {
    const [queue, data] = [`Rows_of.case:${at}`, JSON.stringify(AWKWARD)]
    const { key: group, priority = 0, idempotencyKey, runAt } = options
    const beforeMs = Date.now()
    const id = await addJob(await connect(), {
      queue,
      data,
      key: group,
      priority: options.priority,
      idempotency_key: idempotencyKey,
      run_at: runAt === undefined ? undefined : new Date(runAt),
      name: options.name,
      attempts: options.attempts,
      backoff: `${options.backoffMs} milliseconds`,
      handler_timeout: options.handlerTimeoutMs && `${options.handlerTimeoutMs} milliseconds`,
      unique_key: options.uniqueKey,
    })
    const rows: StoredRow[] = []
    for await (const row of dure.store.range(prefixRange(utf8(`+queue\0${queue}\0`)))) rows.push(row)
    const { addedAt, order, dueAt } = decodeJob(rows[0]!)
    expectSince(beforeMs, addedAt)
    // The library builds the same job at the same moment, with the same random digits.
    const random = { next: () => 0, id: () => Number.parseInt(id.slice(13, 21), 36) } as never
    const captured = { data: utf8(data), moment: { atMs: addedAt, order: order! }, group }
    const expected = newJob({ ...nodeTime, random }, { queue }, captured, options)
    expect(id).toBe(expected.id)
    const asText = (row: { key: Uint8Array; value?: Uint8Array }) => [text(row.key), text(row.value!)]
    // The server has one clock, so its moment identifies a job without the library's random part.
    const identity = `,"identity":"${identityOf(decodeJob(rows[0]!))}0000"`
    expect(rows.map(asText)).toEqual(
      expected.operations.map(asText).map(([key, value]) => [key, value!.replace(identity, '')]),
    )
    if (idempotencyKey === undefined)
      expect(locationInId(id)).toEqual({ id, dueAt, order, priority, hash: group && hashOf(group) })
    expect(await dure.queue(queue).get(id).state()).toMatchObject({ data: AWKWARD })
    await dure.queue(queue).get(id).cancel()
    expect(await dure.queue(queue).count()).toMatchObject({ waiting: 0, delayed: 0 })
  })

  test('a delay counts from the call, and an idempotency key is shared with the library', async () => {
    const [client, jobs] = [await connect(), dure.queue('once')]
    const startMs = Date.now()
    for (const data of ['1', '2'])
      expect(await addJob(client, { queue: 'once', data, delay: '1 hour', idempotency_key: 'a' })).toBe('a')
    expect(await jobs.add(3, { idempotencyKey: 'a' })).toMatchObject({ isDuplicate: true })
    const state = await jobs.get('a').state()
    expect(state).toMatchObject({ state: 'delayed', data: 1 })
    expectSince(startMs, state!.dueAtMs! - 3_600_000)
  })

  test('a job without data has its own name and attempts, and holds its unique key until it ends', async () => {
    const [client, jobs] = [await connect(), dure.queue('unique')]
    const add = async (): Promise<string> =>
      (
        await client.query(
          `select dure.add_job('unique', name => 'sync', attempts => 2, backoff => '0', unique_key => 'a') as id`,
        )
      ).rows[0].id
    const [first, duplicate] = [await add(), await add()]
    expect(await jobs.add(1, { uniqueKey: 'a' })).toMatchObject({ id: first, isDuplicate: true })
    expect(await jobs.get(duplicate).state()).toBeUndefined()
    const seen: unknown[] = []
    const worker = await jobs.work(
      ({ name, data }) => {
        seen.push([name, data])
        throw new Error('refused')
      },
      { attempts: 9, backoffMs: 3_600_000, onTrouble() {} },
    )
    await expect(jobs.get(first).result({ waitMs: 30_000 })).rejects.toMatchObject({ code: 'job-failed' })
    await worker.close()
    expect(seen).toEqual(Array(2).fill(['sync', undefined]))
    expect(await jobs.get(await add()).state()).toMatchObject({ state: 'waiting' })
  })

  const laterAdds = [
    'add_job',
    'serializable add_job',
    'add',
    'addMany',
    'transact',
    'debounced add',
  ].flatMap((call) =>
    [undefined, 'acme'].flatMap((key) =>
      ['waits for a retry', 'runs'].map((state) => ({ call, key, state })),
    ),
  )
  test.for(laterAdds)(
    '$call in an SQL transaction replaces a failing job that $state (key: $key)',
    async ({ call, key, state }) => {
      const name = `later-${laterAdds.findIndex((each) => each.call === call && each.key === key && each.state === state)}`
      const [tx, jobs] = [
        await connect(),
        dure.queue<string, string>(name, { key: () => undefined, perKey: { concurrency: 1 } }),
      ]
      const options = {
        key,
        ...(call === 'debounced add' ? { debounce: { key: 'a', delayMs: 0 } } : { uniqueKey: 'a' }),
      }
      const mayFail = Promise.withResolvers<void>()
      const runs: string[] = []
      await using _worker = await jobs.work(
        async ({ data, attempt }) => {
          runs.push(`${data} ${attempt}`)
          if (data !== 'bad') return data
          await mayFail.promise
          throw new Error('refused')
        },
        { backoffMs: 3_600_000 },
      )
      const first = await jobs.add('bad', options)
      await expect.poll(() => runs, PATIENT).toHaveLength(1)
      if (state !== 'runs') {
        mayFail.resolve()
        await expect.poll(() => jobs.get(first.id).state(), PATIENT).toMatchObject({ state: 'delayed' })
      }
      await tx.query(call.startsWith('serializable') ? 'begin isolation level serializable' : 'begin')
      if (call.endsWith('add_job')) await addJob(tx, { queue: name, data: '"좋음"', key, unique_key: 'a' })
      else if (call === 'addMany') await jobs.addMany(['좋음'], { key, uniqueKey: () => 'a', tx })
      else if (call === 'transact') await dure.transact((inner) => inner.add(jobs, '좋음', options), { tx })
      else await jobs.add('좋음', { ...options, tx })
      await tx.query('commit')
      mayFail.resolve()
      expect(await first.result({ waitMs: 30_000 })).toBe('좋음')
      expect(runs).toEqual(['bad 1', '좋음 1'])
      expect(await jobs.count()).toMatchObject({ waiting: 0, delayed: 0, running: 0 })
    },
  )

  test.for([undefined, 'acme'])(
    'frees a unique key that a worker of 0.4.0 has left behind (key: %s)',
    async (key) => {
      const [client, jobs] = [await connect(), dure.queue<number>(`stale-${key}`)]
      const add = () => addJob(client, { queue: jobs.name, key, priority: -3, unique_key: 'a' })
      const first = await add()
      await jobs.count()
      const row = rowKey(jobs.name, 'unique', 'a')
      const { value } = await dure.store.get(row)
      await using _worker = await jobs.work(() => {})
      await jobs.get(first).result({ waitMs: 30_000 })
      await dure.store.put(row, value!)
      await jobs.get(await add()).result({ waitMs: 30_000 })
    },
  )

  describe.each(['read committed', 'serializable'])('at %s', (level) => {
    test.for([undefined, 'tenant'])('takes over the unique key of an expired job (key: %s)', async (key) => {
      const queue = `expired-${key}-${level.replace(' ', '-')}`
      const [client, jobs] = [await connect(), dure.queue<string>(queue)]
      await client.query(`set default_transaction_isolation = '${level}'`)
      const expired = await jobs.add('old', { uniqueKey: 'a', key, expiresInMs: 0 })
      await expect.poll(async () => (await jobs.get(expired.id).state())?.state).toBe('expired')
      const add = () => addJob(client, { queue, data: '"new"', key, unique_key: 'a', delay: '1 hour' })
      const [id, duplicate] = [await add(), await add()]
      await using _worker = await jobs.work(() => {})
      await expect(expired.result({ waitMs: 30_000 })).rejects.toMatchObject({ code: 'job-expired' })
      expect(await jobs.add('third', { uniqueKey: 'a', key })).toMatchObject({ id, isDuplicate: true })
      expect(await jobs.get(duplicate).state()).toBeUndefined()
    })
  })

  test('the jobs of a key run in the order of the calls', async () => {
    const client = await connect()
    await client.query(
      `select dure.add_job('ordered', to_jsonb(n), key => 'k') from generate_series(0, 59) as n`,
    )
    const handled: number[] = []
    await using _worker = await dure
      .queue<number>('ordered', { perKey: { concurrency: 1 } })
      .work(({ data }) => void handled.push(data), { concurrency: 5 })
    await expect.poll(() => handled, PATIENT).toEqual([...Array(60).keys()])
  })

  test('its limits are those of the library, and its errors name the argument', async () => {
    const [client, jobs] = [await connect(), dure.queue('limits')]
    const data = (sizeBytes: number) => JSON.stringify('é'.repeat(sizeBytes / 2 - 1))
    const refused: [Record<string, unknown>, string][] = [
      ...['1st', 'a b', '', null, 'a\n', 'a'.repeat(64), '+saga'].map(
        (queue): [Record<string, unknown>, string] => [{ queue }, 'the queue name is'],
      ),
      [{ data: data(DATA_BYTES_MAX + 2) }, 'has 1000002 bytes'],
      [{ priority: 10 }, 'priority is 10'],
      [{ delay: '-1 second' }, 'delay is'],
      [{ run_at: 'infinity' }, 'run_at is infinity'],
      [{ delay: '1 second', run_at: new Date() }, 'both delay and run_at'],
      [{ key: '' }, 'key has 0 characters'],
      [{ key: 'a'.repeat(4_097) }, 'key has 4097 characters'],
      [{ idempotency_key: '😀'.repeat(2_049) }, 'idempotency_key has 4098 characters'],
      [{ unique_key: '주'.repeat(4_097) }, 'unique_key has 4097 characters'],
      [{ unique_key: 'a', idempotency_key: 'a' }, 'both unique_key and idempotency_key'],
      [{ name: '' }, 'name has 0 characters'],
      [{ name: 'a'.repeat(129) }, 'name has 129 characters'],
      [{ attempts: 0 }, 'attempts is 0'],
      [{ attempts: 10_001 }, 'attempts is 10001'],
      [{ backoff: '-1 second' }, 'backoff is'],
      [{ handler_timeout: '0' }, 'handler_timeout is'],
    ]
    for (const [args, message] of refused)
      await expect(addJob(client, { queue: 'limits', ...args })).rejects.toMatchObject({
        code: '22023',
        message: expect.stringContaining(message),
      })
    const longKey = '주'.repeat(4_096)
    const bytesMax = DATA_BYTES_MAX + 2_048 - utf8(JSON.stringify(longKey)).length
    await expect(addJob(client, { queue: 'limits', key: longKey, data: data(bytesMax + 2) })).rejects.toThrow(
      `at most ${bytesMax}`,
    )
    await expect(jobs.add(JSON.parse(data(bytesMax + 2)), { key: longKey })).rejects.toThrow(
      `at most ${bytesMax}`,
    )
    await addJob(client, { queue: 'limits', key: longKey, unique_key: longKey, data: data(bytesMax) })
    await expect(jobs.add(1, { key: `${longKey}a` })).rejects.toMatchObject({ code: 'invalid' })
    await expect(jobs.add(1, { name: 'a'.repeat(129) })).rejects.toMatchObject({ code: 'invalid' })
    const largest = { data: data(DATA_BYTES_MAX), key: '주'.repeat(256), idempotency_key: '😀'.repeat(64) }
    const id = await addJob(client, { queue: 'limits', run_at: '-infinity', ...largest })
    await using _worker = await jobs.work(() => undefined)
    await jobs.get(id).result({ waitMs: 30_000 })
    await jobs.add(1, { key: largest.key })
  })

  test('the statements of the guide work for a role with the two grants, and a rollback adds nothing', async () => {
    const guide = readFileSync(new URL('../../../../docs/stores/postgres.md', import.meta.url), 'utf8')
    const section = guide.slice(guide.indexOf('## Adding a job from SQL'))
    const [calls, trigger, grants] = [...section.matchAll(/```sql\n(.*?)```/gs)].map((found) => found[1]!)
    const owner = await connect()
    await owner.query(`create role shop login; create table orders (id int, customer text);
      grant insert on orders to shop; grant usage on schema dure to shop; ${trigger}`)
    const shop = await connect(server.url.replace('app@', 'shop@'))
    await expect(shop.query(calls!)).rejects.toThrow('permission denied for function add_job')
    await owner.query(grants!)
    await shop.query(calls!)
    await expect(shop.query('select from dure.entry')).rejects.toMatchObject({ code: '42501' })
    await shop.query(`begin; insert into orders values (1, 'carol'); rollback`)
    await shop.query(`begin isolation level serializable; insert into orders values (2, 'dave')`)
    const mails = dure.queue('mails')
    expect(await mails.count()).toMatchObject({ waiting: 1, delayed: 1 })
    await shop.query('commit')
    const listed = []
    for await (const { data } of mails.list({ key: 'dave' })) listed.push(data)
    expect(listed).toEqual([{ id: 2, customer: 'dave' }])
    expect(await mails.count()).toMatchObject({ waiting: 2, delayed: 1 })
  })

  test('a commit notifies an idle worker, and a prepared transaction works without that', async () => {
    const [client, handled] = [await connect(), [] as number[]]
    await using _worker = await dure.queue<number>('idle').work(({ data }) => void handled.push(data))
    const isWatching = `select from dure.watcher where position('halt'::bytea in from_key) > 0 and position('idle'::bytea in prefix) > 0`
    await expect.poll(async () => (await client.query(isWatching)).rowCount, PATIENT).toBe(1)
    const drains = vi.spyOn(Staging.prototype, 'drainNow')
    onTestFinished(() => drains.mockRestore())
    await client.query(
      `begin; select dure.add_job('idle', '1', wake_workers => false); prepare transaction 'one'`,
    )
    await client.query(`commit prepared 'one'`)
    await expect.poll(() => handled, PATIENT).toEqual([1])
    expect(drains).not.toHaveBeenCalled()
    await addJob(client, { queue: 'idle', data: '2' })
    await expect.poll(() => [handled, drains.mock.calls.length], PATIENT).toEqual([[1, 2], 1])
  })

  test('an upgraded schema of df238f8 has the function', async () => {
    await createOldSchema(server.url, 'df238f8', 'old')
    await migrateSchema(server.url, 'old')
    await using upgraded = await open({ engine: postgres({ url: server.url, schema: 'old' }) })
    await addJob(await connect(), { queue: 'jobs' }, 'old')
    expect(await upgraded.queue('jobs').count()).toMatchObject({ waiting: 1 })
  })

  describe.each(['d0fd73ef', 'e9567fdc'] as const)('an upgrade from %s', (commit) => {
    // The schemas and roles of these tests have fixed names.
    afterAll(async () => {
      const admin = new pg.Client(server.url)
      await admin.connect()
      await admin.query(`drop schema if exists kept, busy cascade;
        drop role if exists keeper, stranger, anyone`)
      await admin.end()
    })
    const script = (schema: string) => migrationSql({ schema, role: undefined })

    test('keeps the owner, the grants, prepared calls and dependent views of the function', async () => {
      const admin = await connect()
      await admin.query(`create role keeper login; create role "Caller" login; create role stranger login;
        grant create on database postgres to keeper`)
      const connectAs = (role: string) => connect(server.url.replace('app@', `${role}@`))
      await createOldSchema(server.url.replace('app@', 'keeper@'), commit, 'kept')
      await admin.query(`revoke create on database postgres from keeper; grant usage on schema kept to public;
        grant execute on function kept.add_job to "Caller" with grant option;
        create view adding as select kept.add_job('jobs', '3'); grant select on adding to public`)
      const [caller, stranger] = [await connectAs('Caller'), await connectAs('stranger')]
      await caller.query(`prepare positional (jsonb) as select kept.add_job('jobs', $1, null, null, 0, null, null, true);
        execute positional ('1')`)
      for (let run = 0; run < 2; run++) await admin.query(script('kept'))
      await migrateSchema(server.url, 'kept')

      await caller.query(
        `execute positional ('2'); table adding; select kept.add_job('jobs', '4', name => 'new')`,
      )
      const handled: number[] = []
      await (await openOn(server.url, { schema: 'kept' }))
        .queue<number>('jobs')
        .work(({ data }) => void handled.push(data))
      await expect.poll(() => handled, PATIENT).toEqual([1, 2, 3, 4])
      const { rows } = await admin.query(`select proowner::regrole::text as owner,
        has_function_privilege('Caller', oid, 'execute with grant option') as may_grant from pg_proc where oid = 'kept.add_job'::regproc`)
      expect(rows).toEqual([{ owner: 'keeper', may_grant: true }])
      await admin.query('revoke execute on function kept.add_job from "Caller"')
      for (const client of [caller, stranger])
        for (const call of [`select kept.add_job('jobs')`, 'table adding'])
          await expect(client.query(call)).rejects.toThrow('permission denied for function add_job')
      await admin.query('drop role "Caller"')
    })

    test('keeps a grant to public, and waits for a call in flight', async () => {
      await createOldSchema(server.url, commit, 'busy')
      const [admin, client] = [await connect(), await connect()]
      await admin.query(`create role anyone; grant usage on schema busy to public; grant execute on function busy.add_job to public;
        select pg_advisory_lock(1)`)
      const calls = client.query(`set role anyone; select busy.add_job('jobs', to_jsonb(n)),
        case when n = 2 then pg_advisory_xact_lock(1) end from generate_series(1, 4) as n`)
      const isWaiting = async () => (await admin.query('select from pg_locks where not granted')).rowCount
      await expect.poll(isWaiting, PATIENT).toBe(1)
      await expect(admin.query(script('busy'))).rejects.toThrow('lock timeout')
      await admin.query('select pg_advisory_unlock(1)')
      await calls
      await migrateSchema(server.url, 'busy')
      await client.query(`select busy.add_job('jobs', '5')`)
      expect(await (await openOn(server.url, { schema: 'busy' })).queue('jobs').count()).toMatchObject({
        waiting: 5,
      })
    })
  })
})

/** Expects a time between `startMs` and now. The server shares this machine's clock, but may round up. */
function expectSince(startMs: number, atMs: number): void {
  expect(atMs).toBeGreaterThanOrEqual(startMs)
  expect(atMs).toBeLessThanOrEqual(Date.now() + 1)
}
