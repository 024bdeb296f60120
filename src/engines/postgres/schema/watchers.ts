import { ASYNCHRONOUS_COMMIT } from './clients.ts'
import { indexSql } from './tables.ts'

/**
 * How long a client's registration of a watched key range lasts. If it is not renewed in time, the client is presumed
 * dead.
 */
export const REGISTRATION_TTL_MS = 180_000
/**
 * The NOTIFY payload that asks a client to apply the writes waiting in the table `staged`. A number is the id
 * of a watched range that has changed.
 */
export const STAGED_NOTIFICATION = 'staged'
/** The start of a NOTIFY payload that has the key of a staged job, in hexadecimal. */
export const JOB_NOTIFICATION = 'job:'

/**
 * Returns the SQL for the table of the key ranges that running clients watch. It holds only hints, so it is unlogged:
 * writes wait for no disk or replica, and a crash empties it. The schema's name is passed twice: as a quoted identifier
 * (`schema`) and as a string literal (`name`).
 */
export const watchersSql = (schema: string, name: string): string => `
create unlogged table if not exists ${schema}.watcher (
  channel text not null,
  id bigint not null,
  -- All keys of the range start with it.
  prefix bytea not null,
  from_key bytea not null,
  to_key bytea,
  due timestamptz not null,
  primary key (channel, id)
);
${indexSql(schema, 'watcher_prefix', 'watcher (prefix)')}

-- Sends the key of a staged job to one of the clients that watch it, and returns whether there is one.
create or replace function ${schema}.wake_worker(queue_prefix bytea, job_key bytea) returns boolean language plpgsql as $function$
begin
  perform ${ASYNCHRONOUS_COMMIT}, pg_notify(channel, '${JOB_NOTIFICATION}' || encode(job_key, 'hex')) from (
    select channel from ${schema}.watcher
    where prefix = queue_prefix and due > now() and job_key >= from_key and job_key < to_key order by random() limit 1
  ) as chosen;
  return found;
end
$function$;

-- If it returns true, every commit that a later statement does not see will notify the added ranges.
create or replace function ${schema}.register_ranges(listener text, added jsonb, removed jsonb, is_renewal boolean)
returns boolean language plpgsql set lock_timeout = '1s' as $function$
begin
  perform ${schema}.leads(), ${ASYNCHRONOUS_COMMIT};
  if is_renewal then
    delete from ${schema}.watcher where ctid = any(array(
      select ctid from ${schema}.watcher where due < now() limit 5000 for update skip locked));
  end if;
  delete from ${schema}.watcher where channel = listener and id = any(array(select jsonb_array_elements_text(removed)::bigint));
  if jsonb_array_length(added) = 0 then return true; end if;
  insert into ${schema}.watcher
    select listener, (item->>0)::bigint, decode(item->>1, 'base64'), decode(item->>2, 'base64'), decode(item->>3, 'base64'),
      now() + interval '${REGISTRATION_TTL_MS} milliseconds'
    from jsonb_array_elements(added) as item
    on conflict (channel, id) do update set due = excluded.due;
  -- A commit in flight may already have looked for watchers, so wait for it.
  perform pg_advisory_xact_lock_shared(hashtextextended('dure ' || ${name}, 0));
  return true;
exception when lock_not_available then
  return false;
end
$function$;
`

/**
 * Returns SQL that notifies each client whose watched key range has changed since `first_commit`. Without such a client
 * it sends nothing, because any NOTIFY wakes all listening sessions of the database, on every channel.
 *
 * Watched ranges are indexed by key prefix (`prefixOf` in registrations.ts), so the changed keys are grouped by prefix
 * for the lookup. PostgreSQL drops duplicate notifications.
 */
export const notifySql = (schema: string): string => `
    perform pg_notify(interested.channel, interested.id::text) from (
      select array_agg(key) as keys,
        substring(key for position(${ZERO} in key) + position(${ZERO} in substring(key from position(${ZERO} in key) + 1))) as longest
      -- The array hides the table's size from the planner, which would allocate groups for a third of it.
      from (select unnest(array(select key from ${schema}.change where commit > first_commit)) as key) as changed
      group by longest
    ) as grouped, lateral (
      select channel, id from ${schema}.watcher
      where prefix = any(array[''::bytea, substring(longest for position(${ZERO} in longest)), longest]) and due > now_at and exists (
        -- In a select list, unnest stops at the first match.
        select from (select unnest(grouped.keys) as key) as changed where key >= from_key and (to_key is null or key < to_key)
      ) offset 0
    ) as interested;`

const ZERO = "decode('00', 'hex')"
