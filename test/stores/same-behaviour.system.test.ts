import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { ask } from '../support/servers/ask.ts'
import { createServers, openWatched } from '../support/servers/open-test-stores.ts'
import { PostgresServer, requirePostgres } from '../support/servers/postgres-server.ts'
import { dure } from './run-command.ts'

const OPT_OUTS = `create table users (email public.citext); create table opt_outs (email public.citext);
  insert into users values ('Ann@example.com'); insert into opt_outs values ('ann@example.com');
  create view opted_out as select email from users join opt_outs using (email)`

describe.runIf(requirePostgres())('a store after its move', { timeout: 120_000 }, () => {
  let server: PostgresServer
  beforeAll(() => (server = new PostgresServer('fsync = off\n')).start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  test('has its grants and statistics, whatever the default privileges', async () => {
    await ask(server.url, 'create role owner login createdb; create role "분석가"')
    const servers = await createServers(server.url.replace('app@', 'owner@'), 'a', 'b')
    for (const url of Object.values(servers))
      await ask(
        url,
        `alter default privileges grant select on tables to "분석가" with grant option;
        alter default privileges revoke execute on functions from public`,
      )
    const { stores, migrate, query, warnings } = await openWatched(servers)
    await migrate(`create table orders (id int) partition by list (id); create table all_orders partition of orders default;
      insert into orders values (1); create materialized view totals as select count(*) from orders;
      create table salaries (name text, amount int); revoke all on salaries from "분석가"; grant select (name) on salaries to "분석가";
      revoke grant option for select on orders from "분석가";
      create function answer() returns int language sql as 'select 42'; grant execute on function answer to public`)
    await stores.move(0, 'b')
    expect(
      await query(`select array[has_table_privilege(role, 'orders', 'select'), has_table_privilege(role, 'orders', 'select with grant option'),
        has_column_privilege(role, 'salaries', 'name', 'select'), has_column_privilege(role, 'salaries', 'amount', 'select'),
        has_function_privilege(role, 'answer()', 'execute')] as may from cast('분석가' as name) as role`),
    ).toEqual([{ may: [true, false, true, false, true] }])
    const analyzed = await query(
      `select tablename from pg_stats where schemaname = current_schema order by 1`,
    )
    expect(analyzed.map(({ tablename }) => tablename)).toEqual(['all_orders', 'orders', 'totals'])
    expect(warnings).toEqual([expect.stringContaining('dure_0_app.totals is refreshed')])

    // Another role can still move it, so the migration succeeds.
    await migrate('alter table salaries enable row level security, force row level security')
    await expect(stores.move(0, 'a')).rejects.toThrow('BYPASSRLS')
  })

  test.each([
    [['public'], 1],
    [[], 0],
  ])('compares citext as before, with the search path %j', async (searchPath, rows) => {
    const servers = await createServers(server.url, 'a', 'b')
    for (const url of Object.values(servers)) await ask(url, 'create extension citext')
    const { stores, migrate, query } = await openWatched(servers, { searchPath })
    await migrate(OPT_OUTS)
    expect(await query('table opted_out')).toHaveLength(rows)
    await stores.move(0, 'b')
    expect(await query('table opted_out')).toHaveLength(rows)
  })

  test('needs the extensions and tables that its functions use, so a move without them is refused', async () => {
    const servers = await createServers(server.url, 'a', 'b')
    await ask(servers.a, 'create extension pgcrypto; create table audit (id text)')
    const { stores, migrate, warnings } = await openWatched(servers, { searchPath: ['public'] })
    await migrate(`create function new_id() returns text language plpgsql as $$ begin return gen_random_bytes(8); end $$;
      create function harmless(digest text) returns text language plpgsql as $$ begin
        -- Not crypt(digest).
        return gen_random_uuid() || digest; end $$;
      create function log() returns trigger language plpgsql as $$ begin insert into public.audit (id) values (new.id); return null; end $$;
      create table documents (id text default new_id()); create trigger log after insert on documents for each row execute function log()`)
    const { message } = await stores.move(0, 'b').catch((error) => error)
    expect(message.split('\n').slice(1, -1).sort()).toEqual([
      '  the function dure_0_app.log uses public.audit, which b lacks',
      '  the function dure_0_app.new_id uses public.gen_random_bytes, which b lacks: run create extension "pgcrypto" schema "public" there',
    ])
    await ask(servers.b, 'create extension pgcrypto; create table audit (id text)')
    await expect(stores.move(0, 'b')).rejects.toThrow('public.audit, whose contents stay on a')
    await stores.move(0, 'b', { acceptDifferences: true })
    expect(warnings).toEqual([expect.stringContaining('public.audit, whose contents stay on a')])
  })

  test('moves with an unused function that needs an extension, but not with one that a default reaches', async () => {
    const servers = await createServers(server.url, 'a', 'b')
    await ask(servers.a, 'create extension pgcrypto')
    const { stores, migrate } = await openWatched(servers)
    await migrate(`create function salt() returns text language plpgsql as $$ begin return public.gen_random_bytes(8); end $$;
      create function new_id() returns text language plpgsql as $$ begin return dure_0_app.salt(); end $$;
      create table documents (id text default new_id())`)
    await expect(stores.move(0, 'b')).rejects.toThrow('salt uses public.gen_random_bytes')
    await migrate('drop table documents')
    const { stdout, stderr } = await dure(servers, 'stores move 0 b --accept-differences --json')
    expect(JSON.parse(stdout)).toMatchObject({ moved: true })
    expect(stderr).toContain('salt uses public.gen_random_bytes')
  })

  test('may differ with its server, which a dry run shows, and a move refuses unless that is accepted', async () => {
    await ask(
      server.url,
      `create database english template template0 locale 'C' locale_provider icu icu_locale 'en-US'`,
    )
    const servers = {
      ...(await createServers(server.url, 'a')),
      b: server.url.replace(/postgres$/, 'english'),
    }
    await ask(servers.a, `create extension pg_trgm; create type mood as enum ('good', 'bad')`)
    await ask(
      servers.b,
      `create extension citext; create type mood as enum ('bad', 'good'); create publication feed for all tables;
      alter database english set timezone = 'Pacific/Chatham'; alter database english set app.key = 'secret'`,
    )
    const { stores, migrate, warnings } = await openWatched(servers)
    await migrate('create table visits (mood public.mood)')
    const expected = [
      /extension pg_trgm .* missing on b/,
      /locale .*en-US/,
      /time zone .*Chatham on b/,
      /setting app.key differs between a and b$/m,
      /public.mood, which is defined differently/,
      /publication feed on b/,
      /updates and deletes of dure_0_app.visits fail/,
    ]
    const { stderr } = await dure(servers, 'stores rebalance --without a --dry-run')
    for (const pattern of expected) expect(stderr).toMatch(pattern)
    const refusal = await stores.move(0, 'b').catch((error) => error)
    expect(refusal).toMatchObject({ code: 'unsupported', outcome: 'failed' })
    for (const pattern of [...expected, /acceptDifferences/]) expect(refusal.message).toMatch(pattern)
    let beforePause: string[] = []
    await stores.move(0, 'b', {
      acceptDifferences: true,
      onProgress: ({ step }) => step === 'sealing' && (beforePause = [...warnings]),
    })
    expect(beforePause).toEqual(expected.map((pattern) => expect.stringMatching(pattern)))
  })

  test('needs no acceptance for another timeout, which changes no result', async () => {
    const servers = await createServers(server.url, 'a', 'b')
    await ask(servers.b, `alter database ${new URL(servers.b).pathname.slice(1)} set lock_timeout = '1h'`)
    const { stores, warnings } = await openWatched(servers)
    await stores.move(0, 'b')
    expect(warnings).toEqual([expect.stringContaining('lock_timeout')])
  })

  test("would lack a projection's schema, so a projection refuses a store", async () => {
    const [store] = (await openWatched(await createServers(server.url, 'a'))).stores.all
    const options = { from: store!.dure.topic('orders'), into: store, version: 1, create() {}, handle() {} }
    expect(() => store!.dure.projection('totals', options as never)).toThrow('into is a store of openStores')
  })
})
