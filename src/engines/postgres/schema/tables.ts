import { limits } from '../../../ports/key-value/limits.ts'

/**
 * An SQL value that sorts after every possible key. It is used as the upper bound of an unbounded range, so that one
 * cached plan serves bounded and unbounded ranges.
 */
export const AFTER_ALL_KEYS = `decode(repeat('ff', ${limits.keyBytesMax + 1}), 'hex')`

/** Creates an index if it is missing. `if not exists` would wait for the table's writers even if the index exists. */
export const indexSql = (schema: string, name: string, definition: string): string => `do $index$ begin
  if to_regclass('${schema}.${name}') is null then create index ${name} on ${schema}.${definition}; end if;
end $index$;`

/** A subquery for the row of `state`, which does not step over the old versions that a long transaction keeps. */
export const stateSql = (schema: string): string =>
  `(select * from ${schema}.state order by commits desc limit 1) as state`

/** The tables and indexes of the store. `schema` is a quoted identifier. */
export const tablesSql = (schema: string): string => `
create table if not exists ${schema}.state (
  -- The store's format. It is negative during a migration to that format.
  format int not null,
  -- Identifies this store. Cursors of another store are rejected.
  history text not null,
  commits bigint not null,
  -- Changes up to this commit are no longer kept.
  compacted bigint not null
);
-- Each commit moves the row to a higher key, so a lookup of the highest key finds the current version first.
${indexSql(schema, 'state_commits', 'state (commits)')}

create table if not exists ${schema}.entry (
  key bytea primary key,
  value bytea not null,
  version bigint not null,
  due timestamptz,
  lease bigint
);
${indexSql(schema, 'entry_due', 'entry (due) where due is not null')}
${indexSql(schema, 'entry_lease', 'entry (lease) where lease is not null')}

create table if not exists ${schema}.lease (
  id bigint generated always as identity primary key,
  ttl interval not null,
  due timestamptz not null
);
${indexSql(schema, 'lease_due', 'lease (due)')}

-- The counters of appends.
create table if not exists ${schema}.sequence (key bytea primary key, last bigint not null);

-- The change feed. A null value is a deletion, unless the row is a block; see add_changes.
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
${indexSql(schema, 'answer_due', 'answer (due)')}

-- The last batch of each client, so that a retry after a lost response is not applied again.
-- Like that of state, its key ascends.
create table if not exists ${schema}.last_batch (
  id uuid,
  batch bigint,
  results jsonb not null,
  at timestamptz not null,
  primary key (id, batch)
);

-- Each ALTER runs only if it is needed, because it takes a table lock, and because operators may have tuned the options.
do $tables$ declare target regclass; begin
  -- A publication rejects updates and deletes of a table that has neither a primary key nor a replica identity.
  for target in select oid from pg_class
    where oid in ('${schema}.state'::regclass, '${schema}.moment'::regclass) and relreplident = 'd' order by oid
  loop
    execute format('alter table %s replica identity full', target);
  end loop;
  -- Some migration services replicate updates and deletes only by a primary key. Dure itself does not need these two,
  -- so an open transaction that has used the tables does not hold up the upgrade.
  if (select count(*) from pg_index where indrelid in ('${schema}.state'::regclass, '${schema}.moment'::regclass) and indisprimary) = 0 then
    begin
      drop index ${schema}.state_commits;
      alter table ${schema}.state add constraint state_commits primary key (commits);
      alter table ${schema}.moment add primary key (commit, at);
    exception when lock_not_available or unique_violation or invalid_table_definition or dependent_objects_still_exist then
      raise warning 'Dure did not add primary keys to ${schema}.state and ${schema}.moment (%): apply the output of dure migrate --sql later', sqlerrm;
    end;
  end if;
  if (select 'fillfactor=10' = any(reloptions) from pg_class where oid = '${schema}.state'::regclass) then
    alter table ${schema}.state reset (fillfactor);
  end if;
  -- Scans of a queue and of the expiry index step over dead rows, and by default these may reach a fifth of the table.
  for target in select oid from pg_class
    where oid in ('${schema}.entry'::regclass, '${schema}.change'::regclass, '${schema}.answer'::regclass)
      and coalesce(reloptions::text, '') not like '%autovacuum_vacuum_scale_factor%' order by oid
  loop
    execute format('alter table %s set (autovacuum_vacuum_scale_factor = 0.02)', target);
  end loop;
end $tables$;
`
