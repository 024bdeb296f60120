import { bytesSql } from './change-marks.ts'
import { PLAN_SETTINGS } from './plan-settings.ts'

/** The number in `length` base-36 digits of the job id in `holder.id`, from the position `from`. */
const numberInId = (from: number, length: number): string =>
  `(select sum((position(substr(holder.id, ${from} + at, 1) in '0123456789abcdefghijklmnopqrstuvwxyz'::bytea) - 1)
          * 36::numeric ^ (${length - 1} - at))::bigint from generate_series(0, ${length - 1}) as at)`

const NUL = bytesSql('\0')
const NEWLINE = bytesSql('\n')
const keyOf = (kind: string, rest: string): string => `queue_prefix || ${bytesSql(`${kind}\0`)} || ${rest}`
/** The row `absent_key` of a unique key. Its first line is the id of its job. */
const holderSql = (schema: string): string =>
  `(select substring(entry.value for position(${NEWLINE} in entry.value || ${NEWLINE}) - 1) as id, entry.version
      from ${schema}.entry where entry.key = absent_key) as holder`
/** The position that the job's id contains. */
const FIRST_PLACE = `lpad((18 - ${numberInId(13, 1)})::text, 2, '0')::bytea || ${NUL}
        || (lpad(to_hex(${numberInId(1, 9)}), 12, '0') || lpad(to_hex(${numberInId(10, 3)}), 4, '0'))::bytea || ${NUL} || holder.id`
/** The rows that a job at `place` can have. `hash` is that of its key. */
const rowsAt = (hash: string): string[] => [
  keyOf('job', 'place'),
  keyOf('run', 'place'),
  ...['c', 'd', 'e'].map((section) => keyOf('group', `${hash} || ${bytesSql(`\0${section}\0`)} || place`)),
]
/** The rows that a pending job can have. One that has left the position in its id has a `used` row. */
const JOB_KEYS = [keyOf('used', 'holder.id'), ...rowsAt('substr(holder.id, 22)')]

/** Quotes in strings are escaped, so these patterns match only fields of a job's metadata, which precedes its data. */
const METADATA = `encode(substring(job.value for position(${NEWLINE} in job.value)), 'escape')`
const IS_EXPIRED = `job.key <> ${keyOf('run', 'place')} and substring(${METADATA} from ',"expiresAt":([0-9.]+)')::numeric < added_ms`
/** Renames the field, so that the expired job does not free the key of its successor when a worker ends it. */
const WITHOUT_KEY = `overlay(job.value placing ',"formerKey":'::bytea from position(',"uniqueKey":'::bytea in job.value))`

/**
 * `free_stale_key` returns the request that deletes the row `absent_key` of a unique key, or null if that key is free or its
 * job is pending. A job that has expired keeps its rows until a worker finds it, and data of 0.4 has keys
 * of ended jobs. Every later call of `add_job` would be a duplicate.
 */
export const staleUniqueKeySql = (schema: string): string => `
create or replace function ${schema}.free_stale_key(unique_key jsonb) returns jsonb language plpgsql ${PLAN_SETTINGS} as $function$
declare
  queue_prefix constant bytea := decode(unique_key->>'queue', 'base64');
  absent_key constant bytea := decode(unique_key->>'key', 'base64');
  added_ms constant bigint := unique_key->>'addedAt';
begin
  return (
    select jsonb_build_object('ranges', '[]'::jsonb,
      'compare', jsonb_build_array(jsonb_build_array(encode(absent_key, 'base64'), holder.version)) || coalesce(jobs.comparisons, '[]'),
      'operations', jsonb_build_array(jsonb_build_object('kind', 'delete', 'key', encode(absent_key, 'base64'))) || coalesce(jobs.puts, '[]'))
    from ${holderSql(schema)}, lateral (select ${FIRST_PLACE} as place offset 0) as located, lateral (
      select bool_or(is_expired is not true) as is_pending,
        jsonb_agg(jsonb_build_array(encode(job.key, 'base64'), job.version)) filter (where is_expired) as comparisons,
        jsonb_agg(jsonb_build_object('kind', 'put', 'key', encode(job.key, 'base64'), 'value', encode(${WITHOUT_KEY}, 'base64')))
          filter (where is_expired) as puts
      from (select job.*, ${IS_EXPIRED} as is_expired from ${schema}.entry as job where job.key = any(array[${JOB_KEYS.join(', ')}]) offset 0) as job
    ) as jobs
    where jobs.is_pending is not true);
end
$function$;
-- The owner of add_job may not be the role that creates this function.
grant execute on function ${schema}.free_stale_key to public;
`

const putSql = (key: string, value: string): string =>
  `jsonb_build_object('kind', 'put', 'key', encode(${key}, 'base64'), 'value', encode(${value}, 'base64'))`

/**
 * `remember_add` returns the request that stores a duplicate add in the row of its unique key, or null unless that key's job has
 * started. It also makes a retry due, whose worker then replaces the job with the add (`blocks/queue/unique-keys.ts`).
 */
export const rememberAddSql = (schema: string): string => `
create or replace function ${schema}.remember_add(unique_key jsonb) returns jsonb language plpgsql ${PLAN_SETTINGS} as $function$
declare
  queue_prefix constant bytea := decode(unique_key->>'queue', 'base64');
  absent_key constant bytea := decode(unique_key->>'key', 'base64');
  due constant bytea := (lpad(to_hex((unique_key->>'addedAt')::bigint), 12, '0') || '0000')::bytea;
  owner record;
  pending record;
  place bytea;
  hash bytea;
  operations jsonb;
begin
  select holder.id, holder.version, ${FIRST_PLACE} as place, used.key as locator_key, used.value as locator into owner
    from ${holderSql(schema)} left join ${schema}.entry as used on used.key = ${keyOf('used', 'holder.id')};
  if not found or unique_key->'add' is null then return null; end if;
  -- A locator begins with {"at":", the rank, an escaped NUL and the due time.
  place := coalesce(substr(owner.locator, 8, 2) || ${NUL} || substr(owner.locator, 16, 16) || ${NUL} || owner.id, owner.place);
  hash := substring(encode(owner.locator, 'escape') from '"hash":"([0-9a-z]+)"')::bytea;
  select job.key, job.value, job.version, job.key = ${keyOf('run', 'place')} as is_running, ${METADATA} as metadata into pending
    from ${schema}.entry as job where job.key = any(array[${rowsAt('coalesce(hash, substr(owner.id, 22))').join(', ')}]);
  if not found or not pending.is_running and pending.metadata !~ ',"(begun|uncounted)":[1-9]' then return null; end if;
  operations := jsonb_build_array(${putSql('absent_key', `owner.id || ${NEWLINE} || convert_to(unique_key->>'add', 'UTF8')`)});
  if not pending.is_running and pending.metadata like '%,"failedAt":%' and substr(place, 4, 16) > due then
    operations := operations || jsonb_build_array(
      jsonb_build_object('kind', 'delete', 'key', encode(pending.key, 'base64')),
      ${putSql('overlay(pending.key placing due from length(pending.key) - length(place) + 4)', 'pending.value')},
      ${putSql('owner.locator_key', 'overlay(owner.locator placing due from 16)')});
    if hash is not null then operations := operations || ${putSql(keyOf('new', 'hash'), "''::bytea")}; end if;
  end if;
  return jsonb_build_object('ranges', '[]'::jsonb, 'operations', operations, 'compare', jsonb_build_array(
    jsonb_build_array(encode(absent_key, 'base64'), owner.version), jsonb_build_array(encode(pending.key, 'base64'), pending.version)));
end
$function$;
-- The owner of the store's other functions may not be the role that creates this one.
grant execute on function ${schema}.remember_add to public;
`
