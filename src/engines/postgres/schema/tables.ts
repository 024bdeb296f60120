/** The tables and indexes of the store. `schema` is a quoted identifier. */
export const tablesSql = (schema: string, format: number): string => `
create table if not exists ${schema}.state (
  format int not null,
  -- Cursors of another history are refused.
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

-- What the sequences of appends have counted.
create table if not exists ${schema}.sequence (key bytea primary key, last bigint not null);

-- For watches. A value of null is a deletion.
create table if not exists ${schema}.change (
  commit bigint not null,
  ordinal int not null,
  key bytea not null,
  value bytea,
  primary key (commit, ordinal)
);
-- Which commit was the last at some moments: from that follows what is old.
create table if not exists ${schema}.moment (commit bigint not null, at timestamptz not null);

-- Of requests with an idempotency key.
create table if not exists ${schema}.answer (
  name text not null,
  print text not null,
  committed boolean not null,
  result jsonb not null,
  due timestamptz not null,
  primary key (name, print)
);
create index if not exists answer_due on ${schema}.answer (due);

-- The last batch of each client, so that one whose answer was lost is told and not done again.
create table if not exists ${schema}.client (
  id uuid primary key,
  batch bigint not null,
  results jsonb not null,
  at timestamptz not null
) with (fillfactor = 50);

insert into ${schema}.state
  select ${format}, gen_random_uuid()::text, 0, 0 where not exists (select from ${schema}.state);
`
