import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { ask } from '../../../support/servers/ask.ts'
import { connect, createDatabase, openOn } from '../../../support/servers/postgres-databases.ts'
import {
  PostgresServer,
  requirePostgres,
  runPostgresProgram,
} from '../../../support/servers/postgres-server.ts'
import { PATIENT, POLL, startScene, startWithOffer } from './offer-scene.ts'

const SECRET = 'confidential'
const hasPostgres = requirePostgres()
/** Before version 17, the notification queue always has 8 GB. */
const hasSmallQueue =
  hasPostgres && Number(/ (\d+)/.exec(runPostgresProgram('postgres', ['--version']))![1]) >= 17

/** Replaces the functions of the queue, so that it seems full while the table `public.stuck` has a row. */
const SIMULATED_QUEUE = `create table stuck ();
  alter function pg_notification_queue_usage rename to real_usage;
  create function pg_catalog.pg_notification_queue_usage() returns float8 language sql as 'select count(*)::float8 from public.stuck';
  alter function pg_notify rename to real_notify;
  create function pg_catalog.pg_notify(text, text) returns void language plpgsql as $$ begin
    if exists (select from public.stuck) then raise program_limit_exceeded; end if;
    perform real_notify($1, $2);
  end $$`

describe.runIf(hasPostgres)('notifications on PostgreSQL', { timeout: 120_000 }, () => {
  const server = new PostgresServer(`fsync = off\n${hasSmallQueue ? 'max_notify_queue_pages = 64\n' : ''}`)
  beforeAll(async () => {
    await server.start()
    await ask(server.url, 'create role guest login; create role metrics login in role pg_monitor')
  }, 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  const connectAs = (role: string, url: string) => connect(url.replace('//app@', `//${role}@`))
  const channelsOf = async (url: string) =>
    (await ask(url, 'select distinct channel from dure.watcher')).map(({ channel }) => channel as string)

  /** Sends the payloads to every client, as a role without privileges. */
  async function forge(url: string, payloads: readonly string[]): Promise<void> {
    const guest = await connectAs('guest', url)
    const text =
      'select pg_notify(channel, payload) from unnest($1::text[]) as channel, unnest($2::text[]) as payload'
    await guest.query(text, [await channelsOf(url), payloads])
  }

  test('a monitoring role that listens hears no data, id, key or queue name', async () => {
    const { url, work, activate, queue, runs } = await startScene(await createDatabase(server.url))
    await Promise.all([work(), work()])
    await activate(2)
    const metrics = await connectAs('metrics', url)
    const heard: string[] = []
    metrics.on('notification', ({ payload }) => heard.push(payload!))
    for (const channel of await channelsOf(url)) await metrics.query(`listen ${channel}`)
    const kinds = () => new Set(heard.flatMap((payload) => payload.split(' ', 2)))
    for (
      let round = 0;
      !['offer', 'offered', 'claim', 'standby'].every((kind) => kinds().has(kind));
      round++
    ) {
      await (await queue.add('secret', { idempotencyKey: `secret ${round}` })).result()
      await (await queue.add('secret@secret')).result()
      await (await queue.add('secret', { idempotencyKey: `secret, later ${round}`, delayMs: 1 })).result()
    }
    expect(runs).toContain('secret')
    const words = /^(-?\d+|probe|staged|offer|offered|claim|scan|standby|reserve)$/
    const places = /^\d+:(new\/|(job|next)\/\d\d\/[\da-f]{16}\/)$/
    const parts = heard.flatMap((payload) => payload.split(' '))
    expect(parts.filter((part) => !words.test(part) && !places.test(part))).toEqual([])
  })

  test('the text of statements, which a monitoring role sees, has no data, id, key or name', async () => {
    const url = await createDatabase(server.url)
    const query = vi.spyOn(pg.Client.prototype, 'query')
    onTestFinished(() => query.mockRestore())
    const [dure, tx] = [await openOn(url), await connect(url)]
    const [queue, keyspace] = [
      dure.queue<string, string>(SECRET, { key: String }),
      dure.keyspace<string>(SECRET),
    ]
    const saga = dure.saga(SECRET, (steps, input: string) => steps.step(SECRET, () => input))
    await Promise.all([queue.work(({ data }) => data), saga.work()])
    await tx.query('begin')
    await queue.add(SECRET, { tx, idempotencyKey: SECRET })
    await dure.transact(async (own) => own.put(keyspace, SECRET, SECRET), { tx })
    await tx.query('commit')
    await Promise.all([queue.get(SECRET).result(), (await saga.start(SECRET, { id: SECRET })).result()])
    await Promise.all([queue.count(), Array.fromAsync(queue.list()), Array.fromAsync(keyspace.list())])
    await Promise.all([keyspace.get(SECRET), dure.metrics(PATIENT)])

    const texts = query.mock.calls
      .map(([first]: unknown[]) => (first as { text?: string }).text ?? first)
      .join()
    // Base64 has three forms, depending on the offset.
    const base64 = [0, 1, 2].map((from) => Buffer.from(SECRET.slice(from, from + 9)).toString('base64'))
    const forms = [SECRET, Buffer.from(SECRET).toString('hex'), ...base64]
    expect(texts).toContain('send_')
    expect(forms.filter((form) => texts.includes(form))).toEqual([])
  })

  test("other roles have no privilege on the schema, its tables or a function with its owner's rights", async () => {
    const sql = `select rolname from pg_roles where rolname in ('guest', 'metrics') and (
      has_schema_privilege(pg_roles.oid, 'dure', 'usage, create')
      or exists (select from pg_class where relnamespace = 'dure'::regnamespace
        and has_table_privilege(pg_roles.oid, pg_class.oid, 'select, insert, update, delete'))
      or exists (select from pg_proc where pronamespace = 'dure'::regnamespace
        and prosecdef and has_function_privilege(pg_roles.oid, pg_proc.oid, 'execute')))`
    expect(await ask(server.url, sql)).toEqual([])
  })

  test('malformed and forged notifications run no job, and stop no worker or watch', async () => {
    const { url, work, activate, queue, expectRuns } = await startScene(await createDatabase(server.url))
    await work()
    await activate()
    const [{ id, number }] = (await ask(
      url,
      'select subscription as id, number from dure.permit where label is not null',
    )) as [{ id: string; number: string }]
    const values = [
      '',
      '0',
      '1',
      'NaN',
      '-1',
      '9'.repeat(16),
      '9'.repeat(30),
      '1:',
      '1:new/',
      '1:job/00/',
      '{"\\',
    ]
    values.push(`${'9'.repeat(16)}:job/09/${'f'.repeat(16)}/`, `1:next/99/${'0'.repeat(16)}/`)
    const kinds = ['claim', 'scan', 'standby', 'reserve', 'offered', 'other'].map((kind) => `${id} ${kind}`)
    const starts = ['', '-', 'offer', 'standby', 'staged', `offer ${number}`, '-999 claim', ...kinds]
    await forge(url, [
      ...starts,
      ...values,
      ...starts.flatMap((start) => values.map((value) => `${start} ${value}`)),
    ])
    await (await queue.add('a', PATIENT)).result()
    await activate()
    await expectRuns('a')
  })

  test('a replayed offer does not start its running job again', async () => {
    const { url, work, activate, intercept, queue, offers, expectRuns, runs } = await startScene(
      await createDatabase(server.url),
    )
    await work()
    await activate()
    await intercept('deliver')
    await queue.add('long')
    await expectRuns('long')
    const [{ payload }] = (await ask(
      url,
      `select concat_ws(' ', 'offer', number, version) as payload from dure.permit, dure.entry
        where label is not null and position('run' in key) > 0`,
    )) as [{ payload: string }]
    await forge(url, [payload])
    await vi.waitUntil(() => offers.count > 1, POLL)
    await (await queue.add('a')).result()
    expect(runs).toEqual(['long', 'a'])
  })

  test("a forged offer does not take another worker's job, or its offer", async () => {
    const { url, count } = await startWithOffer(await createDatabase(server.url), 'lose')
    const call = `dure.accept_offer('other', permit, 'other.1@', version, false, '{}', '{}')`
    expect(await ask(url, `select job from dure.offer, ${call}`)).toEqual([{ job: null }])
    expect(await count('offer')).toBe(1)
  })

  test('an offered row that cannot be decoded is dead-lettered, and the next job runs', async () => {
    const { url, offers, queue, expectRuns, job } = await startWithOffer(
      await createDatabase(server.url),
      'hold',
    )
    await ask(
      url,
      `update dure.entry set value = overlay(value placing '?' from position('{' in value)) where position('run' in key) > 0`,
    )
    offers.release()
    await expect.poll(() => job.state(), POLL).toMatchObject({ state: 'failed' })
    await queue.add('b')
    await expectRuns('b')
  })

  /** Returns a function that empties the queue again. */
  async function fillQueue(url: string): Promise<() => Promise<unknown>> {
    if (!hasSmallQueue) {
      await ask(url, 'insert into stuck default values')
      return () => ask(url, 'delete from stuck')
    }
    const [listener, sender] = [await connect(url), await connect(url)]
    await listener.query('listen cache')
    await listener.query('begin')
    const notify = () => sender.query("select pg_notify('cache', repeat('x', 7000))")
    await expect(async () => {
      for (;;) await notify()
    }).rejects.toMatchObject({ code: '54000' })
    return () => listener.query('commit')
  }

  test('a full queue fails no commit, and health() and the metrics report it', async () => {
    const url = await createDatabase(server.url)
    if (!hasSmallQueue) await ask(url, SIMULATED_QUEUE)
    const { work, activate, queue, producer, expectRuns, offers, intercept } = await startScene(url)
    await work({ concurrency: 1 })
    await activate()
    expect(await producer.health(PATIENT)).not.toHaveProperty('warning')
    const emptyQueue = await fillQueue(url)

    await queue.add('add')
    const tx = await connect(url)
    const writeKey = () => producer.transact(async (own) => own.put(producer.keyspace('k'), 'a', 1), { tx })
    const writes = [
      () => queue.add('staged', { tx }),
      () => tx.query(`select dure.add_job('q', '"add_job"')`),
      writeKey,
      writeKey,
    ]
    for (const write of writes) {
      await tx.query('begin')
      await write()
      await tx.query('commit')
    }
    await expectRuns('add', 'staged', 'add_job')
    await tx.query('begin')
    await writeKey()
    await expect(tx.query("prepare transaction 'holds the lock'")).rejects.toThrow('cannot PREPARE')
    expect(await producer.health(PATIENT)).toMatchObject({
      isHealthy: true,
      warning: expect.stringMatching(/notification queue is 100% full.*poll instead.*pg_terminate_backend/),
    })
    expect(await producer.metrics(PATIENT)).toContain('\ndure_notification_queue_usage_ratio 1\n')

    await emptyQueue()
    await intercept('deliver')
    await expect
      .poll(async () => (await queue.add('a')).result().then(() => offers.count), POLL)
      .toBeGreaterThan(0)
  })
})
