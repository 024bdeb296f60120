import { FORBID_PREPARE_SQL } from './lock-function.ts'
import { PLAN_SETTINGS } from './plan-settings.ts'

/**
 * The maximum work per step when applying the writes that wait in the table `staged`. Each operation counts as 1, and
 * so does each 4 KiB of data. The write lock is released between steps.
 */
const DRAIN_COST_MAX = 2_000
/**
 * The custom SQLSTATE for a lost claim. For example, a job handler's COMMIT fails with it if the worker no longer owns
 * the job.
 */
const CLAIM_LOST = 'DU001'

/**
 * Returns SQL that ensures that staged writes get applied even if the application dies right after its COMMIT. It
 * inserts a lease that has already expired. Any client's poll for expired rows then calls the commit function, which
 * first applies the staged writes. This works with clients of earlier releases too.
 */
export const requestDrainSql = (schema: string): string =>
  `insert into ${schema}.lease (ttl, due) values ('0', clock_timestamp());`

/** The tables and functions that let an application's transaction write without the store's lock; see DESIGN.md. */
export const stagingSql = (schema: string): string => `
-- Requests that the next holder of the lock applies. keys has the keys that they write, and the prefixes of their appends.
create table if not exists ${schema}.staged (
  id bigint generated always as identity primary key,
  cost int not null,
  keys bytea[] not null,
  requests jsonb not null
) with (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000, vacuum_truncate = false);

-- Staged requests that could not be applied. They stay until an operator deletes them.
create table if not exists ${schema}.staged_failure (
  id bigint primary key,
  requests jsonb not null,
  error text not null,
  at timestamptz not null
);

-- Requests that are applied during the application's COMMIT. A row never outlives its transaction.
create table if not exists ${schema}.fence (
  id bigint generated always as identity primary key,
  request jsonb not null,
  wait_ms int not null
) with (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000, vacuum_truncate = false);

-- Runs in the application's transaction. Returns false, and stages nothing, if a comparison of the fence fails already.
create or replace function ${schema}.stage(new_requests jsonb, fence_request jsonb, lock_wait_ms int)
returns boolean language plpgsql ${PLAN_SETTINGS} as $function$
begin
  if fence_request <> 'null' then
    if exists (
      select from jsonb_array_elements(fence_request->'compare') as part where (part->>1)::bigint <>
        coalesce((select version from ${schema}.entry where key = decode(part->>0, 'base64')), 0)
    ) then
      return false;
    end if;
    insert into ${schema}.fence (request, wait_ms) values (fence_request, lock_wait_ms);
  end if;
  if new_requests <> '[]' then
    insert into ${schema}.staged (cost, keys, requests)
      select count(*) + pg_column_size(new_requests) / 4096, array_agg(decode(operation->>'key', 'base64')), new_requests
      from jsonb_array_elements(new_requests) as request, jsonb_array_elements(request->'operations') as operation;
    ${requestDrainSql(schema)}
  end if;
  return true;
end
$function$;

create or replace function ${schema}.apply_fence() returns trigger language plpgsql ${PLAN_SETTINGS} as $function$
declare
  holder constant text := ${schema}.acquire_lock(new.wait_ms);
begin
  if holder is not null then
    raise lock_not_available using message = format(
      'Dure could not check a claim within %s ms, because the store''s write lock is held by %s', new.wait_ms, holder);
  end if;
  ${FORBID_PREPARE_SQL}
  if ${schema}.apply(null, 0, jsonb_build_array(new.request))->0->'committed' is distinct from 'true' then
    raise sqlstate '${CLAIM_LOST}' using message =
      'nothing was written: a claim that the transaction holds or confirms was lost, and another process may have it now';
  end if;
  delete from ${schema}.fence where id = new.id;
  return null;
end
$function$;

do $trigger$ begin
  if not exists (select from pg_trigger where tgrelid = '${schema}.fence'::regclass and tgname = 'dure_fence') then
    create constraint trigger dure_fence after insert on ${schema}.fence
      initially deferred for each row execute function ${schema}.apply_fence();
    -- Otherwise session_replication_role = replica would skip the check.
    alter table ${schema}.fence enable always trigger dure_fence;
  end if;
end $trigger$;

-- Applies the oldest staged rows up to an id, and returns whether more of them remain. The caller holds the lock.
-- Rows are deleted, and no position is kept, because a row with a smaller id may commit later.
create or replace function ${schema}.drain(up_to bigint) returns boolean language plpgsql ${PLAN_SETTINGS} as $function$
declare
  ids bigint[];
  one record;
begin
  select array_agg(id) into ids from (
    select id, sum(cost) over (order by id) - cost as cost_before
      from (select id, cost from ${schema}.staged where id <= up_to order by id limit ${DRAIN_COST_MAX}) as oldest
  ) as summed where cost_before < ${DRAIN_COST_MAX};
  -- Only errors that the data causes are caught. Any other error fails the caller, and leaves the rows staged.
  begin
    perform ${schema}.apply(null, 0, (
      select coalesce(jsonb_agg(request order by id, ordinal), '[]')
      from ${schema}.staged, jsonb_array_elements(requests) with ordinality as each (request, ordinal) where id = any(ids)
    ));
  exception when data_exception or integrity_constraint_violation or program_limit_exceeded then
    for one in select id, requests from ${schema}.staged where id = any(ids) order by id loop
      begin
        perform ${schema}.apply(null, 0, one.requests);
      exception when data_exception or integrity_constraint_violation or program_limit_exceeded then
        insert into ${schema}.staged_failure values (one.id, one.requests, sqlerrm, now());
        raise warning 'Dure could not apply a staged write, and moved it to row % of ${schema}.staged_failure: %', one.id, sqlerrm;
      end;
    end loop;
  end;
  delete from ${schema}.staged where id = any(ids);
  return exists (select from ${schema}.staged where id <= up_to);
end
$function$;

-- Reads call the next two functions, to learn from their own snapshot whether they must wait for a drain.
-- A staged key counts as a prefix, because an append adds digits to it.
create or replace function ${schema}.is_range_staged(low bytea, high bytea)
returns boolean language plpgsql stable ${PLAN_SETTINGS} as $function$
begin
  return exists (
    select from ${schema}.staged, unnest(keys) as key
    where id > 0 and key || decode('ff', 'hex') >= low and (high is null or key < high)
  );
end
$function$;

create or replace function ${schema}.staged_keys(wanted bytea[])
returns setof bytea language plpgsql stable ${PLAN_SETTINGS} as $function$
begin
  if not exists (select from ${schema}.staged where id > 0) then return; end if;
  return query select distinct one from ${schema}.staged, unnest(keys) as key, unnest(wanted) as one
    where id > 0 and one between key and key || decode('ff', 'hex');
end
$function$;
`
