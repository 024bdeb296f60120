import { isOriginalSql } from './origin.ts'

/**
 * How far version numbers and fencing tokens jump ahead after a failover. The jump skips any numbers that the old
 * primary issued but did not replicate, so no number is issued twice.
 */
const FAILOVER_LEAP = 10_000_000_000

/**
 * Returns the SQL for the table and functions that detect a failover of the PostgreSQL server. `schema` is the schema's
 * name as a quoted identifier, and `name` is that name as a string literal.
 */
export const timelineSql = (schema: string, name: string): string => `
-- One row for each primary. Commits between "after" and "until" were lost in a failover, or never existed.
create table if not exists ${schema}.timeline (id int not null, after bigint not null, until bigint primary key);

-- Fails on a replica. Every read calls it, because a replica could return stale rows.
create or replace function ${schema}.leads() returns boolean language plpgsql stable as $function$
begin
  if pg_is_in_recovery() then raise read_only_sql_transaction using message = 'this server is a replica'; end if;
  return true;
end
$function$;

-- Called before a version or a fencing token is issued.
create or replace function ${schema}.enter_timeline() returns boolean language plpgsql as $function$
declare
  present int;
  known int;
  leap bigint;
begin
  perform ${schema}.leads();
  if ${isOriginalSql(schema)} is not true then perform ${schema}.check_origin(); end if;
  begin
    present := ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int;
  exception when feature_not_supported or insufficient_privilege or object_not_in_prerequisite_state then
    -- Managed servers such as Aurora deny the WAL functions.
    return true;
  end;
  select id into known from ${schema}.timeline order by until desc limit 1;
  if known = present then return true; end if;
  perform pg_advisory_xact_lock(hashtextextended('dure ' || ${name}, 0));
  select id into known from ${schema}.timeline order by until desc limit 1;
  if known = present then return true; end if;
  leap := case when known is null then 0 else greatest(1, present - known) * ${FAILOVER_LEAP} end;
  update ${schema}.state set commits = commits + leap;
  insert into ${schema}.timeline select present, commits - leap, commits from ${schema}.state;
  if leap > 0 then perform setval('${schema}.lease_id_seq', nextval('${schema}.lease_id_seq') + leap); end if;
  return true;
end
$function$;
`
