import { limits } from '../../../ports/key-value/limits.ts'

/**
 * An SQL value that sorts after every possible key. It is used as the upper bound of an unbounded range, so that one
 * cached plan serves bounded and unbounded ranges.
 */
export const AFTER_ALL_KEYS = `decode(repeat('ff', ${limits.keyBytesMax + 1}), 'hex')`

/** The tables and indexes of the store. `schema` is a quoted identifier. */
export const tablesSql = (schema: string, format: number): string => `
create table if not exists ${schema}.state (
  format int not null,
  -- Identifies this store. Cursors of another store are rejected.
  history text not null,
  commits bigint not null,
  -- Changes up to this commit are no longer kept.
  compacted bigint not null
) with (fillfactor = 10);

create table if not exists ${schema}.entry (
  key bytea primary key,
  value bytea not null,
  version bigint not null,
  due timestamptz,
  lease bigint
);
create index if not exists entry_due on ${schema}.entry (due) where due is not null;
create index if not exists entry_lease on ${schema}.entry (lease) where lease is not null;

create table if not exists ${schema}.lease (
  id bigint generated always as identity primary key,
  ttl interval not null,
  due timestamptz not null
);
create index if not exists lease_due on ${schema}.lease (due);

-- The counters of appends.
create table if not exists ${schema}.sequence (key bytea primary key, last bigint not null);

-- The change feed. A null value is a deletion.
create table if not exists ${schema}.change (
  commit bigint not null,
  ordinal int not null,
  key bytea not null,
  value bytea,
  primary key (commit, ordinal)
);
-- The latest commit, sampled once a minute. It shows which changes are old enough to remove.
create table if not exists ${schema}.moment (commit bigint not null, at timestamptz not null);

-- The results of requests with an idempotency key.
create table if not exists ${schema}.answer (
  name text not null,
  print text not null,
  committed boolean not null,
  result jsonb not null,
  due timestamptz not null,
  primary key (name, print)
);
create index if not exists answer_due on ${schema}.answer (due);

-- The last batch of each client, so that a retry after a lost response is not applied again.
create table if not exists ${schema}.client (
  id uuid primary key,
  batch bigint not null,
  results jsonb not null,
  at timestamptz not null
) with (fillfactor = 50);

-- Each ALTER runs only if it is needed, because it takes a table lock, and because operators may have tuned the options.
do $tables$ declare target regclass; begin
  -- A publication rejects updates and deletes of a table that has neither a primary key nor a replica identity.
  for target in select oid from pg_class
    where oid in ('${schema}.state'::regclass, '${schema}.moment'::regclass) and relreplident = 'd' order by oid
  loop
    execute format('alter table %s replica identity full', target);
  end loop;
  -- Scans of a queue and of the expiry index step over dead rows, and by default these may reach a fifth of the table.
  for target in select oid from pg_class
    where oid in ('${schema}.entry'::regclass, '${schema}.change'::regclass, '${schema}.answer'::regclass)
      and coalesce(reloptions::text, '') not like '%autovacuum_vacuum_scale_factor%' order by oid
  loop
    execute format('alter table %s set (autovacuum_vacuum_scale_factor = 0.02)', target);
  end loop;
end $tables$;

insert into ${schema}.state
  select ${format}, gen_random_uuid()::text, 0, 0 where not exists (select from ${schema}.state);
`
