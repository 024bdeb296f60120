import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { REMOVED_ROWS_MAX } from '../../../src/engines/postgres/schema/housekeeping.ts'
import { migrationScript } from '../../../src/engines/postgres/schema/migration.ts'
import { connect, createDatabase } from '../../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'

/** How many removed rows the snapshot keeps. One commit cannot remove them all. */
const ROWS = REMOVED_ROWS_MAX + 1_000
const POLL = 'select dure.poll_expiry(gen_random_uuid())'
/** Makes the next commit run the clean-up. */
const pass = (time: string): string => `update dure.moment set at = at - interval '${time}';
  update dure.swept set cleaned_at = cleaned_at - interval '${time}'`

/** A commit that writes the keys that the SQL expression `key` gives for each `i`. */
const put = (key: string, { count = 1, ttlMs = 3_600_000 } = {}): string =>
  `select dure.commit(9, null, 0, jsonb_build_array(jsonb_build_object('compare', '[]'::jsonb, 'operations', jsonb_agg(
    jsonb_build_object('kind', 'put', 'key', encode(convert_to(${key}, 'utf8'), 'base64'), 'value', 'MQ==', 'ttl', ${ttlMs})))))
  from generate_series(1, ${count}) as i`
const COMMIT = put('gen_random_uuid()::text')

describe.runIf(requirePostgres())('expiry and clean-up on PostgreSQL', { timeout: 120_000 }, () => {
  const server = new PostgresServer('fsync = off\nautovacuum = off\n')
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  /** A store without clients, whose first clean-up is done, beside an open snapshot. */
  async function storeBesideSnapshot() {
    const url = await createDatabase(server.url)
    const [client, report] = [await connect(url), await connect(url)]
    const run = async (text: string): Promise<void> => void (await client.query(text))
    const number = async (text: string) =>
      Number((await client.query({ text, rowMode: 'array' })).rows[0]![0])
    // It is half past in this time zone, so that the hourly clean-up runs only when a test asks for it.
    await run(`set time zone interval '${30 - new Date().getUTCMinutes()} minutes'`)
    await run(migrationScript('dure', undefined))
    await run(COMMIT)
    await report.query('begin isolation level repeatable read; select')
    /** The rows, index entries and pages of the store that a statement reads. */
    const readsOf = async (text: string): Promise<number> => {
      const total = `select sum(pg_stat_get_xact_tuples_returned(oid) + pg_stat_get_xact_blocks_fetched(oid))
        from pg_class where relnamespace = 'dure'::regnamespace`
      await run('begin')
      const before = await number(total)
      await run(text)
      const after = await number(total)
      await run('commit')
      return after - before
    }
    /** Ignores the clean-up, which a slow machine reaches during the test. */
    const usualReadsOf = async (text: string): Promise<number> => {
      const reads: number[] = []
      for (let i = 0; i < 3; i++) {
        await run(COMMIT)
        reads.push(await readsOf(text))
      }
      return Math.min(...reads)
    }
    const has = async (key: string) =>
      (await number(`select count(*) from dure.entry where key = '${key}'`)) === 1
    return { run, number, readsOf, usualReadsOf, has }
  }

  const histories = {
    'expired rows': [put("'result' || i", { count: ROWS, ttlMs: 0 }), COMMIT, COMMIT],
    'rows that were deleted before they were due': [
      `begin; ${put("'session' || i", { count: ROWS, ttlMs: 0 })}; delete from dure.entry where key like 'session%'; commit`,
      pass('61 seconds'),
    ],
    'rows that were replaced, and are not yet due': [
      put("'session' || i", { count: ROWS, ttlMs: 1_800_000 }),
      put("'session' || i", { count: ROWS }),
    ],
    // Each row stands for the version that one keep-alive has replaced.
    'keep-alives of leases': [
      `insert into dure.lease (ttl, due) select '1s', now() - interval '5 minutes' from generate_series(1, ${ROWS});
        delete from dure.lease`,
    ],
  }

  test.for(Object.entries(histories))(
    'beside an old snapshot, a commit and a poll do not step over %s',
    async ([, statements]) => {
      const { run, usualReadsOf } = await storeBesideSnapshot()
      for (const statement of statements) await run(statement)
      expect(await usualReadsOf(COMMIT)).toBeLessThan(100)
      expect(await usualReadsOf(POLL)).toBeLessThan(100)
    },
  )

  test('beside an old snapshot, a read of keys does not scan a table that has few live rows', async () => {
    const { run, readsOf } = await storeBesideSnapshot()
    await run(`insert into dure.entry select int4send(i), convert_to(repeat('x', 500), 'utf8'), 1 from generate_series(1, ${ROWS}) as i;
      delete from dure.entry where version = 1 and due is null`)
    await run(`${put("'live' || i", { count: 2 })}; analyze dure.entry`)
    const keys = Array.from({ length: 10 }, (_, i) => `live${i}`)
    expect(await readsOf(`select from dure.read_keys('{${keys}}')`)).toBeLessThan(100)
  })

  test('beside an old snapshot, a new lease does not step over released ones', async () => {
    const { run, usualReadsOf } = await storeBesideSnapshot()
    const grant = "select dure.grant_lease_9('1 hour')"
    await run(`${grant} from generate_series(1, 1000)`)
    const grantAndRelease = `${grant}; delete from dure.lease where id = currval('dure.lease_id_seq')`
    await run('delete from dure.lease')
    expect(await usualReadsOf(grantAndRelease)).toBeLessThan(100)
  })

  test('beside an old snapshot, a clean-up does not scan the rows that earlier ones removed', async () => {
    const { run, number, readsOf } = await storeBesideSnapshot()
    const rows = `generate_series(1, ${ROWS}) as i`
    await run(`${put("'page' || i", { count: ROWS })};
      insert into dure.answer select i, '', true, '{}', now() - interval '5 minutes' from ${rows};
      insert into dure.last_batch select gen_random_uuid(), 1, to_jsonb(repeat('x', 500)), now() from ${rows};
      delete from dure.last_batch;
      update dure.moment set commit = (select commits from dure.state); ${pass('11 minutes')}`)
    for (let i = 0; i < 2; i++) await run(COMMIT)
    expect(await number("select count(*) from dure.change where key like 'page%'")).toBe(0)
    expect(await number('select count(*) from dure.answer')).toBe(0)
    await run(pass('61 seconds'))
    expect(await readsOf(COMMIT)).toBeLessThan(200)
  })

  test.for([1, 10])('%i rows that are written after the clock has gone back expire', async (count) => {
    const { run, has } = await storeBesideSnapshot()
    await run(`delete from dure.entry; update dure.swept set entry_due = now() + interval '1 day'`)
    await run(put("'short' || i", { count, ttlMs: 0 }))
    await run(COMMIT)
    expect(await has('short1')).toBe(false)
  })

  test.for([
    ['the next clean-up is due', '61 seconds'],
    ['the clock has gone back', '-1 day'],
  ])('a lease that was committed long after its end is found once %s', async ([, time]) => {
    const { run, number, has } = await storeBesideSnapshot()
    await run(`insert into dure.lease overriding system value values (7, '1s', now() - interval '1 hour');
      insert into dure.entry values ('leased', '', 1, null, 7); ${pass(time!)}`)
    expect(await number('select left_ms from dure.poll_expiry(null)')).toBeLessThan(0)
    await run(COMMIT)
    expect(await has('leased')).toBe(false)
  })

  test.for([
    ['an hour', pass('1 hour')],
    ['a restore', 'select dure.mark_restored()'],
    ['a restart', "update dure.timeline set started_at = '2020-01-01'"],
    ['a migration', migrationScript('dure', undefined)],
  ])('a row below the watermark expires after %s', async ([, statement]) => {
    const { run, has } = await storeBesideSnapshot()
    await run(`insert into dure.entry values ('old', '', 1, now() - interval '1 day')`)
    await run(statement!)
    for (let i = 0; i < 2; i++) await run(COMMIT)
    expect(await has('old')).toBe(false)
  })

  test('roles that were granted each table still write and poll after the watermarks are added', async () => {
    const { run } = await storeBesideSnapshot()
    await run(`drop table dure.swept; create role writer; create role reader; grant usage on schema dure to writer, reader;
      grant select, insert, update, delete on all tables in schema dure to writer;
      grant select on all tables in schema dure to reader`)
    await run(migrationScript('dure', undefined))
    await run(`set role writer; ${put("'a'", { ttlMs: 0 })}; ${COMMIT}`)
    await run('set role reader; select dure.poll_expiry(null)')
    await expect(run('delete from dure.swept')).rejects.toThrow('permission denied')
  })

  test('a role that only reads keeps reading where new functions are not public', async () => {
    const { run } = await storeBesideSnapshot()
    await run(`drop function dure.read_keys; alter default privileges revoke execute on functions from public;
      create role auditor; grant usage on schema dure to auditor; grant select on all tables in schema dure to auditor`)
    await run(migrationScript('dure', undefined))
    await expect(run(`set role auditor; select dure.read_keys('{a}')`)).resolves.toBeUndefined()
  })
})
