import { readFileSync } from 'node:fs'
import type pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { partRange, rowKey } from '../../../src/blocks/queue/job-rows.ts'
import { migrationSql } from '../../../src/engines/postgres/migrate.ts'
import { type Dure, open, type Queue } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { text, utf8 } from '../../../src/foundation/bytes.ts'
import { createOldSchema } from '../../support/releases/old-schemas.ts'
import { ask } from '../../support/servers/ask.ts'
import { migrateSchema } from '../../support/servers/migrate-schema.ts'
import { newPGlite } from '../../support/servers/pglite.ts'
import { connect, createDatabase, openOn } from '../../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres, runPostgresProgram } from '../../support/servers/postgres-server.ts'
import { expectOddRows } from './odd-rows.ts'

const PATIENT = { timeout: 30_000 }
const HOUR_MS = 3_600_000
const AWKWARD = '주문 "😀"\\\n'
const logger = { warn() {}, error() {} }

const dateOf = (ms: number | undefined): Date | null => (ms === undefined ? null : new Date(ms))
const byId = (left: { id: string }, right: { id: string }): number =>
  Buffer.compare(utf8(left.id), utf8(right.id))
const fail = (): never => {
  throw new Error(AWKWARD)
}
/** A handler that runs until its worker closes. */
const hang = ({ signal }: { signal: AbortSignal }): Promise<void> =>
  new Promise((resolve) => signal.addEventListener('abort', () => resolve()))

describe.runIf(requirePostgres())('the SQL views', { timeout: 60_000 }, () => {
  const server = new PostgresServer('fsync = off\n')
  let dure: Dure
  beforeAll(async () => {
    await server.start()
    dure = await open({ engine: postgres({ url: server.url }), logger })
  }, 60_000)
  afterAll(async () => {
    await dure.close({ timeoutMs: 0 })
    await server[Symbol.asyncDispose]()
  })

  const jobsOf = (queue: string, url = server.url) =>
    ask(url, `select * from dure.jobs where queue = '${queue}' order by id collate "C"`)

  /** Waits until the library reports these states, and expects the view to show what the library does. */
  async function expectJobs(
    queue: Queue<unknown, unknown>,
    states: Readonly<Record<string, string>>,
  ): Promise<void> {
    const read = () => Promise.all(Object.keys(states).map(async (id) => (await queue.get(id).state())!))
    await expect
      .poll(async () => (await read()).map((job) => job?.state), PATIENT)
      .toEqual(Object.values(states))
    await expect
      .poll(async () => {
        const expected = (await read()).sort(byId).map((job) => ({
          id: job.id,
          queue: queue.name,
          name: job.name ?? null,
          key: job.key ?? null,
          unique_key: job.uniqueKey ?? null,
          state: job.state,
          attempts: job.attempts,
          data: job.data ?? null,
          error: job.error ?? null,
          added_at: dateOf(job.addedAtMs),
          due_at: dateOf(job.dueAtMs),
          ended_at: dateOf(job.endedAtMs),
          result: job.result ?? null,
          priority: job.priority ?? null,
          started_at: dateOf(job.startedAtMs),
          runs: job.runs,
        }))
        expect(await jobsOf(queue.name)).toMatchObject(expected)
        return true
      })
      .toBe(true)
  }

  describe.each([
    [undefined, false],
    [AWKWARD, false],
    [undefined, true],
  ])('jobs with the key %j and history %s', (key, history) => {
    const queueOf = (name: string) =>
      dure.queue<unknown, unknown>(
        `${name}:${key === undefined ? 'plain' : 'Keyed'}${history ? '-history' : ''}`,
        { history },
      )

    test('waiting, delayed, expired and cancelled jobs', async () => {
      const queue = queueOf('idle')
      const [waiting, delayed, once, expired, cancelled] = await Promise.all(
        [
          { priority: -9, name: AWKWARD, uniqueKey: 'a'.repeat(200) },
          { delayMs: HOUR_MS, priority: 9 },
          { idempotencyKey: AWKWARD },
          { expiresInMs: 1 },
          {},
        ].map((options) => queue.add({ text: AWKWARD }, { key, ...options })),
      )
      await queue.get(cancelled!.id).cancel('not needed')
      const ended = { [expired!.id]: 'expired', [cancelled!.id]: 'cancelled', [delayed!.id]: 'delayed' }
      await expectJobs(queue, { ...ended, [waiting!.id]: 'waiting', [once!.id]: 'waiting' })
      await using _worker = await queue.work(({ data }) => data)
      await expectJobs(queue, { ...ended, [waiting!.id]: 'done', [once!.id]: 'done' })
    })

    test('running, retrying, skipped and dead-lettered jobs, and a replay', async () => {
      const queue = queueOf('busy')
      const ids = await Promise.all(
        ['hang', 'retry', 'skip', 'dead-letter'].map(
          async (data) => (await queue.add(data, { key, name: data, uniqueKey: data })).id,
        ),
      )
      const worker = await queue.work((job) => (job.data === 'hang' ? hang(job) : fail()), {
        concurrency: 4,
        backoffMs: HOUR_MS,
        onError: (_, { data }) => data as 'retry',
      })
      const states = ['running', 'delayed', 'failed', 'failed']
      await expectJobs(queue, Object.fromEntries(ids.map((id, at) => [id, states[at]!])))
      expect((await jobsOf(queue.name)).filter((job) => job.is_dead_letter)).toMatchObject([{ id: ids[3] }])
      await worker.close({ timeoutMs: 0 })
      await queue.get(ids[3]!).retry()
      expect((await jobsOf(queue.name)).filter(({ id }) => id === ids[3])).toMatchObject([
        { state: 'waiting' },
      ])
    })

    test('a debounced job has the data and the due time of the latest add, until it starts', async () => {
      const queue = queueOf('debounced')
      const add = async (data: string, delayMs: number) =>
        (await queue.add(data, { key, debounce: { key: AWKWARD, delayMs, delayMsMax: 2 * HOUR_MS } })).id
      const first = await add('first', 0)
      await add('second', HOUR_MS)
      await expectJobs(queue, { [first]: 'delayed' })
      await add('third', 0)
      const worker = await queue.work(hang)
      onTestFinished(() => worker.close({ timeoutMs: 0 }))
      await expectJobs(queue, { [first]: 'running' })
      await expectJobs(queue, { [first]: 'running', [await add('fourth', HOUR_MS)]: 'delayed' })
      expect(await jobsOf(queue.name)).toMatchObject([{ data: 'third' }, { data: 'fourth' }])
    })

    test('a claimed job that waits for a quota is waiting', async () => {
      const queue = queueOf('quota')
      const [first, second] = [await queue.add(1, { key }), await queue.add(2, { key })]
      const limiter = dure.limiter(`${key === undefined ? 'plain' : 'keyed'}-${history}`, {
        count: 1,
        perMs: HOUR_MS,
      })
      await using _worker = await queue.work(() => {}, { limiter })
      const claims = () =>
        Array.fromAsync(dure.store.range(partRange(queue.name, 'run')), ({ value }) => text(value))
      await expect.poll(claims, PATIENT).toEqual([expect.stringContaining('isRecovering')])
      await expectJobs(queue, { [first.id]: 'done', [second.id]: 'waiting' })
    })

    test('jobs that are cleared or succeed together, and an id of one as an idempotency key', async () => {
      const queue = queueOf('paged')
      const addAll = (state: string) =>
        queue
          .addMany([1, 2, 3, 4, 5, 6], { key, name: AWKWARD })
          .then((jobs) => jobs.map(({ id }) => [id, state] as const))
      const cleared = await addAll('cancelled')
      await queue.clear()
      const done = await addAll('done')
      const worker = await queue.work(({ data }) => `${data} ${AWKWARD}`, { concurrency: 6 })
      const states = Object.fromEntries([...cleared, ...done])
      await expectJobs(queue, states)
      await worker.close()
      const [id] = done[0]!
      await queue.add(7, { key, idempotencyKey: id })
      await expectJobs(queue, { ...states, [id]: 'waiting' })
      await queue.get(id).cancel()
      await expectJobs(queue, { ...states, [id]: 'cancelled' })
    })

    test('an idempotency key that is in use again shows its new job', async () => {
      const queue = queueOf('reused')
      await queue.add(1, { key, idempotencyKey: 'a' })
      await queue.get('a').cancel()
      await queue.add(undefined, { key, idempotencyKey: 'a' })
      await expectJobs(queue, { a: 'waiting' })
    })
  })

  test.for([...['a', '주'.repeat(128), '😀'.repeat(64), `a${'😀'.repeat(63)}`].entries()])(
    'a dead letter whose idempotency key names a later job has the id under which it is listed: %j',
    async ([at, id]) => {
      const queue = dure.queue<unknown, unknown>(`displaced-${at}`)
      await queue.add('old', { idempotencyKey: id })
      const worker = await queue.work(fail, { attempts: 1 })
      await expectJobs(queue, { [id]: 'failed' })
      await worker.close()
      // The key expires after a day.
      await dure.store.delete(rowKey(queue.name, 'used', id))
      await queue.add('new', { idempotencyKey: id })
      const [letter] = await Array.fromAsync(queue.list({ state: 'failed' }))
      await expectJobs(queue, { [id]: 'waiting', [letter!.id]: 'failed' })
    },
  )

  test('rows that no process has removed: the job of a dead worker is waiting, and an old outcome is gone', async () => {
    const url = await createDatabase(server.url)
    const worker = await open({ engine: postgres({ url }), logger })
    const queue = worker.queue('jobs')
    await queue.addMany(['return', 'hang'])
    await queue.work((job) => (job.data === 'hang' ? hang(job) : undefined))
    await expect
      .poll(() => jobsOf('jobs', url), PATIENT)
      .toMatchObject([{ state: 'done' }, { state: 'running' }])
    // No process has opened the copy, so nothing expires in it.
    const copy = await createDatabase(server.url)
    runPostgresProgram('psql', ['-Xq', '-v', 'ON_ERROR_STOP=1', copy], runPostgresProgram('pg_dump', [url]))
    await worker.close({ timeoutMs: 0 })
    await ask(
      copy,
      `update dure.lease set due = now(); update dure.entry set due = now() where due is not null`,
    )
    const rows = await jobsOf('jobs', copy)
    expect(rows).toMatchObject([{ state: 'waiting', attempts: 1 }])
    expect(
      await (await openOn(copy))
        .queue('jobs')
        .get(rows[0]!.id as string)
        .state(),
    ).toMatchObject({
      state: 'waiting',
      attempts: 1,
    })
  })

  test('staged jobs and runs are shown as they will be applied, without duplicates', async () => {
    const [queue, tx] = [dure.queue('staged'), await connect(server.url)]
    await queue.add('stored', { idempotencyKey: 'a' })
    await tx.query('begin')
    for (const data of ['first', 'second']) {
      for (const idempotencyKey of ['a', 'b']) await queue.add(data, { idempotencyKey, key: 'acme', tx })
      await queue.add(data, { debounce: { key: 'c', delayMs: HOUR_MS }, tx })
      await tx.query(`select dure.add_job('only-staged', $1, idempotency_key => 'd')`, [`"${data}"`])
      await dure.saga('staged', async (_, input: string) => input).start(data, { id: 'e', tx })
    }
    const read = async () => ({
      jobs: (await tx.query(`select * from dure.jobs where queue like '%staged' order by id collate "C"`))
        .rows,
      runs: (await tx.query(`select * from dure.saga_runs where saga = 'staged'`)).rows,
    })
    const staged = await read()
    expect(staged.jobs.map(({ data }) => data)).toEqual(['second', 'stored', 'first', 'first'])
    expect(staged.runs).toMatchObject([{ id: 'e', state: 'running', input: 'first' }])
    await tx.query('commit')
    await queue.count()
    expect(await ask(server.url, 'select from dure.staged')).toEqual([])
    expect(await read()).toEqual(staged)
  })

  test('saga runs in each state', async () => {
    const child = dure.saga('Trip:child', async () => 'child')
    const saga = dure.saga(
      'Trip',
      async (steps, input: string) => {
        await steps.step('first', () => 1, { undo: (step) => (input === 'undoing' ? hang(step) : undefined) })
        if (input === 'running') await steps.step('hang', hang)
        else if (input === 'sleep') await steps.sleep('pause', HOUR_MS)
        else if (input === 'receive') await steps.receive(AWKWARD)
        else if (input === 'stuck') throw new RangeError('out of stock')
        else if (input === 'done') return { child: await steps.call('child', child, undefined) }
        return fail()
      },
      { onError: (error) => (error instanceof RangeError ? 'stuck' : 'undo') },
    )
    const inputs = ['done', 'receive', 'running', 'sleep', 'stopped', 'stuck', 'undoing', 'undone']
    const runs = await Promise.all(
      inputs.map((id) => saga.start(id, { id, key: id === 'done' ? AWKWARD : undefined })),
    )
    await saga.get('stopped').stop('account deleted')
    await using _children = await child.work()
    const worker = await saga.work({ concurrency: 10 })
    onTestFinished(() => worker.close({ timeoutMs: 0 }))
    const read = () => Promise.all(runs.map(async (run) => (await run.state({ results: true }))!))
    await expect
      .poll(async () => (await read()).map(({ state }) => state), PATIENT)
      .toEqual(['done', 'waiting', 'running', 'waiting', 'stopped', 'stuck', 'undoing', 'undone'])
    expect(await ask(server.url, `select * from dure.saga_runs where saga = 'Trip' order by id`)).toEqual(
      (await read()).map((run) => ({
        id: run.id,
        saga: run.saga,
        version: run.version,
        key: run.key ?? null,
        state: run.state,
        input: run.input,
        result: run.result ?? null,
        error: run.error ?? null,
        waits_for: run.waitsFor,
        started_at: dateOf(run.startedAtMs),
        due_at: dateOf(run.dueAtMs),
        ended_at: dateOf(run.endedAtMs),
        parent_saga: null,
        parent_id: null,
      })),
    )
    expect(await ask(server.url, `select * from dure.saga_runs where saga = 'Trip:child'`)).toMatchObject([
      { state: 'done', result: 'child', parent_saga: 'Trip', parent_id: 'done' },
    ])
    expect(await ask(server.url, `select from dure.jobs where queue like '%Trip%'`)).toEqual([])
  })

  test('a run shows the first failure of a step or of a compensation', async () => {
    const saga = dure.saga('Parcel', (steps) => steps.step('ship', fail, { backoffMs: HOUR_MS, undo: fail }))
    await using _worker = await saga.work()
    const run = await saga.start(undefined, { id: 'a' })
    const query = `select error from dure.saga_runs where saga = 'Parcel'`
    const error = async () => (await ask(server.url, query))[0]!.error
    await expect.poll(error, PATIENT).toMatch(/^the step ship has failed once/)
    await run.cancel('withdrawn')
    await expect.poll(error, PATIENT).toMatch(/^withdrawn \(the compensation of ship has failed/)
  })

  test('a run that retries a step is stuck until its retry, and its replies and reports are not runs or results', async () => {
    const saga = dure.saga('Cart', async (steps) => {
      for await (const message of steps.messages('changes', ['add'])) {
        await steps.report({ result: 'report' })
        await message.reply({ result: 'reply' })
        await steps.step('pay', fail, { backoffMs: (attempt) => (attempt < 5 ? 0 : HOUR_MS) })
      }
    })
    await using _worker = await saga.work()
    const run = await saga.start(undefined, { id: 'a' })
    await run.ask('add')
    await expect.poll(async () => (await run.state())?.isRetrying, PATIENT).toBe(true)
    const { error, retryAtMs } = (await run.state())!
    expect(await ask(server.url, `select * from dure.saga_runs where saga = 'Cart'`)).toMatchObject([
      {
        id: 'a',
        state: 'stuck',
        result: null,
        error,
        due_at: dateOf(retryAtMs),
        ended_at: null,
        waits_for: [],
      },
    ])
  })

  test('a query for one queue reads no rows of another, and decodes only the columns that it needs', async () => {
    const url = await createDatabase(server.url, { track_functions: 'pl' })
    const store = await openOn(url)
    for (const [name, length] of [
      ['a', 2_000],
      ['a.b', 3],
      ['b', 2_000],
    ] as const)
      await store.queue(name).addMany(Array.from({ length }, (_, at) => at))
    const client = await connect(url)
    await client.query('analyze; begin')
    await client.query(`select state from dure.jobs where queue = 'a.b'`)
    const { rows } = await client.query(`select
      (select seq_tup_read + idx_tup_fetch from pg_stat_xact_user_tables where relname = 'entry')::int as fetched,
      (select sum(calls) from pg_stat_xact_user_functions)::int as decoded`)
    expect(rows[0].fetched).toBeLessThan(20)
    expect(rows[0].decoded).toBe(3)
  })

  test('a role with SELECT on the views can read them and nothing else, and no role can write them', async () => {
    const guide = readFileSync(new URL('../../../docs/stores/postgres.md', import.meta.url), 'utf8')
    const section = guide.slice(guide.indexOf('## Querying jobs and sagas'))
    const [queries, grants] = [...section.matchAll(/```sql\n(.*?)```/gs)].map((found) => found[1]!)
    const url = await createDatabase(server.url)
    await ask(
      url,
      'alter default privileges revoke execute on functions from public; create role reports login',
    )
    await (await openOn(url)).queue('mails').add({ to: 'alice' })
    await ask(url, 'grant usage on schema dure to reports')
    const reports = await connect(url.replace('app@', 'reports@'))
    await expect(reports.query(queries!)).rejects.toThrow('permission denied for view jobs')
    await ask(url, grants!)
    // This forces a parallel plan wherever PostgreSQL believes that one is safe.
    await reports.query(
      `select set_config(name, 'on', false) from pg_settings where name in ('force_parallel_mode', 'debug_parallel_query')`,
    )
    const results = (await reports.query(queries!)) as unknown as pg.QueryResult[]
    expect(results.map(({ rowCount }) => rowCount)).toEqual([1, 1, 0, 0])
    for (const refused of ['select from dure.entry', `select dure.add_job('mails')`])
      await expect(reports.query(refused)).rejects.toMatchObject({ code: '42501' })
    for (const view of ['dure.jobs', 'dure.saga_runs'])
      for (const write of [
        `delete from ${view}`,
        `update ${view} set id = ''`,
        `insert into ${view} values ('')`,
      ])
        await expect(ask(url, write)).rejects.toMatchObject({ code: '55000' })
  })

  test('the views follow a renamed schema, and a migration keeps their grants and the views built on them', async () => {
    const url = await createDatabase(server.url)
    await (await openOn(url)).queue('mails').add('\0')
    await ask(
      url,
      `create view mine as select data from dure.jobs; create role analyst login;
      grant usage on schema dure to analyst; grant select on dure.jobs to analyst; alter schema dure rename to aside`,
    )
    expect(await ask(url, 'table mine')).toEqual([{ data: '\ufffd' }])
    await (await openOn(url, { schema: 'aside' })).queue('mails').add(1)
    expect(await ask(url, 'table mine')).toHaveLength(2)
    expect(await ask(url.replace('app@', 'analyst@'), 'table aside.jobs')).toHaveLength(2)
  })

  test('a migration shows the jobs of d0fd73ef, and leaves a relation with the name of a view alone', async () => {
    const url = await createDatabase(server.url)
    await createOldSchema(url, 'd0fd73ef-job')
    await ask(url, 'create view dure.saga_runs as select 1 as mine')
    await migrateSchema(url)
    const dure = await openOn(url)
    await dure.queue('mails').add('after')
    expect(await jobsOf('mails', url)).toMatchObject([{ data: 'before' }, { data: 'after' }])
    await using _worker = await dure.queue<string, string>('mails').work(({ data }) => data)
    await expect
      .poll(() => jobsOf('mails', url), PATIENT)
      .toMatchObject([{ result: 'before' }, { result: 'after' }])

    const [owner, notices] = [await connect(url), [] as string[]]
    owner.on('notice', ({ message }) => notices.push(message!))
    await owner.query(migrationSql({ schema: 'dure', role: undefined }))
    expect(notices).toContainEqual(expect.stringContaining('did not create its view "dure".saga_runs'))
    expect(await ask(url, 'table dure.saga_runs')).toEqual([{ mine: 1 }])
    await owner.query(`drop view dure.saga_runs; ${migrationSql({ schema: 'dure', role: undefined })}`)
    expect(await ask(url, 'select state from dure.saga_runs')).toEqual([])
  })

  test.for(['UTF8', 'LATIN1', 'SQL_ASCII'])('odd rows break no view in the encoding %s', async (encoding) => {
    const name = `encoded_${encoding.toLowerCase()}`
    await ask(server.url, `create database ${name} template template0 encoding '${encoding}' locale 'C'`)
    const client = await connect(server.url.replace(/postgres$/, name))
    await client.query(
      `set standard_conforming_strings = off; ${migrationSql({ schema: 'dure', role: undefined })}`,
    )
    await expectOddRows(async (text, values) => (await client.query(text, values)).rows, encoding)
    // PGlite is left out of this case, because it overflows the stack of JavaScript before it reaches its own limit.
    const nested = '['.repeat(100_000) + ']'.repeat(100_000)
    const { rows } = await client.query('select dure.decode_json($1) as data', [Buffer.from(nested)])
    expect(rows).toEqual([{ data: nested }])
  })
})

test('odd rows break no view on PGlite', { timeout: 120_000 }, async () => {
  const database = await newPGlite()
  onTestFinished(() => database.close())
  await database.exec(migrationSql({ schema: 'dure', role: undefined }))
  await expectOddRows(async (text, values) => (await database.query(text, values)).rows, 'UTF8')
})
