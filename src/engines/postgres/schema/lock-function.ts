import { MAY_NOTIFY_SQL } from './notifications.ts'

/** The key of the advisory lock that orders all commits of a schema. `name` is the schema's name as a string literal. */
export const lockKeySql = (name: string): string => `hashtextextended('dure ' || ${name}, 0)`

/** An SQL condition that is true if the transaction's snapshot may be older than its wait for the lock. */
export const isStaleSnapshotPossibleSql =
  "(current_setting('transaction_isolation') in ('repeatable read', 'serializable'))"

/** An SQL condition that is true if the transaction's queries take predicate locks; see DESIGN.md. */
export const isSerializableSql = "(current_setting('transaction_isolation') = 'serializable')"

/** The first statement of a procedure that must run at `read committed`, whatever the server's default is. */
export const ENTER_READ_COMMITTED_SQL = `if ${isStaleSnapshotPossibleSql} then
    commit;
    set transaction isolation level read committed;
  end if;`

/** The session's `statement_timeout` as an interval, or null if it has none. */
export const STATEMENT_TIMEOUT_SQL = "nullif(current_setting('statement_timeout'), '0')::interval"

/**
 * `wait_for_lock(wait_ms, is_shared)` takes the store's lock until the transaction ends, and returns null. If the wait times
 * out, it returns a description of the session that holds the lock, and the transaction stays usable.
 */
export const lockFunctionSql = (schema: string, name: string): string => `
-- Shortens a wait so that half of statement_timeout remains for the work that follows it.
create or replace function ${schema}.bounded_wait_ms(wait_ms int) returns int language sql as $function$
  select greatest(1, least(wait_ms, 1000 * extract(epoch from statement_timestamp() + ${STATEMENT_TIMEOUT_SQL} / 2 - clock_timestamp())))::int
$function$;

create or replace function ${schema}.wait_for_lock(wait_ms int, is_shared boolean) returns text language plpgsql
-- This clause restores the caller's setting when the function returns.
set lock_timeout = 0
as $function$
declare
  lock_key constant bigint := ${lockKeySql(name)};
  holder text;
begin
  if (case when is_shared then pg_try_advisory_xact_lock_shared(lock_key) else pg_try_advisory_xact_lock(lock_key) end) then
    return null;
  end if;
  perform set_config('lock_timeout', greatest(wait_ms, 1)::text, true);
  begin
    if is_shared then perform pg_advisory_xact_lock_shared(lock_key); else perform pg_advisory_xact_lock(lock_key); end if;
    return null;
  exception when lock_not_available then
    -- Otherwise a transaction would see the sessions as they were when it first looked.
    perform pg_stat_clear_snapshot();
  end;
  -- The state and the age are null for a session of another role, unless this one has pg_read_all_stats.
  select case when held.pid is null then 'a prepared transaction (see pg_prepared_xacts)' else format(
      'the session with pid %s (application_name "%s", %s, transaction open for %s)',
      held.pid, activity.application_name, coalesce(activity.state, 'state not visible'),
      coalesce(round(extract(epoch from clock_timestamp() - activity.xact_start)::numeric, 1) || ' s', 'an unknown time')
    ) end into holder
    from pg_locks as held left join pg_stat_activity as activity on activity.pid = held.pid
    where held.locktype = 'advisory' and held.granted and held.objsubid = 1
      and held.database = (select oid from pg_database where datname = current_database())
      and (held.classid::bigint << 32 | held.objid::bigint) = lock_key
    order by activity.xact_start nulls first limit 1;
  return coalesce(holder, 'other sessions in turn');
end
$function$;

-- Makes a later PREPARE TRANSACTION fail. This prevents a deadlock: a prepared transaction would hold the store's write lock
-- until the two-phase commit is decided, and Dure's coordinator needs the same lock to record that decision.
create or replace function ${schema}.forbid_prepare() returns void language plpgsql as $function$
declare
  declared_at timestamptz;
begin
  -- PostgreSQL cannot prepare a transaction that has sent a notification, or declared a cursor WITH HOLD. That cursor
  -- stays in the session, so it is the second choice.
  if ${MAY_NOTIFY_SQL} then
    perform pg_notify('dure_holds_lock', '');
    return;
  end if;
  select creation_time into declared_at from pg_cursors where name = 'dure_holds_lock';
  if declared_at >= now() then return; end if;
  if found then execute 'close dure_holds_lock'; end if;
  execute 'declare dure_holds_lock cursor with hold for select';
end
$function$;
`
