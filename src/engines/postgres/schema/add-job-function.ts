import { WIDE_NAME_ADVICE, WIDE_NAME_PATTERN } from '../../../foundation/resource-name.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import { STORE_FORMAT } from '../../../ports/key-value/store-format.ts'
import { ofFormat } from './format.ts'
import { isSerializableSql } from './lock-function.ts'
import { STAGED_NOTIFICATION, tryNotifySql } from './notifications.ts'
import { PLAN_SETTINGS } from './plan-settings.ts'

// Engines must not import the queue's code, so its size limits and row format are repeated in this file.
// test/engines/postgres/jobs/add-job.system.test.ts checks that they match those of `queue.add`.
const DATA_BYTES_MAX = 1_000_000
/** A longer key counts toward the limit of the data. */
const RESERVED_KEY_BYTES = 2_048
const KEY_CHARACTERS_MAX = 4_096
const JOB_NAME_CHARACTERS_MAX = 128
const ATTEMPTS_MAX = 10_000
const TIMEOUT_MS_MAX = 2 ** 31 - 1
const PRIORITY_MAX = 9
const DELAY_DAYS_MAX = 1_000 * 365

/**
 * The number of Dure clients that `add_job` notifies, so that one of them moves the new job from the table `staged` to
 * its queue. One would be enough; the second covers a client that is still registered although its process has died.
 */
const NOTIFIED_CLIENTS = 2

/** The parameters of `add_job`. They are public API, so new ones follow the others. */
const PARAMETERS = [
  'queue text',
  'data jsonb default null',
  'delay interval default null',
  'run_at timestamptz default null',
  'priority int default 0',
  'idempotency_key text default null',
  'key text default null',
  'wake_workers boolean default true',
  'name text default null',
  'attempts int default null',
  'backoff interval default null',
  'unique_key text default null',
  'handler_timeout interval default null',
]
/** The last revision of each earlier signature, with its number of parameters. */
const EARLIER_SIGNATURES = [
  [7, 8],
  [8, 12],
] as const

const wordsOf = (parameters: readonly string[], at: number): string =>
  parameters.map((parameter) => parameter.split(' ')[at]).join(', ')
const TYPES = wordsOf(PARAMETERS, 1)

/** Returns the SQL that creates `add_job`, with which applications enqueue a job from SQL. `schema` is a quoted identifier. */
export const addJobFunctionSql = (schema: string): string => `
${helpersSql(schema)}
do $add_job$ declare
  is_new constant boolean := to_regprocedure('${schema}.add_job(${TYPES})') is null;
begin
  ${functionSql(schema)}
  if is_new then revoke execute on function ${schema}.add_job(${TYPES}) from public; end if;
end $add_job$;
${EARLIER_SIGNATURES.map(([revision, count]) => replaceEarlierSql(schema, `add_job_${revision}`, PARAMETERS.slice(0, count))).join('')}`

/**
 * Parameters cannot be added to a function, and an overload would make calls and grants ambiguous. So the new function takes
 * over the name, the owner and the grants of the earlier one. That is not dropped, because calls may be in flight, and views
 * may depend on it. It forwards with its caller's privileges, so that only the grants on `add_job` count.
 */
const replaceEarlierSql = (schema: string, renamed: string, parameters: readonly string[]): string => `
do $earlier$ declare
  earlier constant regprocedure := to_regprocedure('${schema}.add_job(${wordsOf(parameters, 1)})');
  latest constant regprocedure := '${schema}.add_job(${TYPES})';
  privilege record;
begin
  if earlier is not null then
    execute format('alter function %s owner to %s', latest, (select proowner::regrole from pg_proc where oid = earlier));
    for privilege in select case when grantee = 0 then 'public' else grantee::regrole::text end as target, is_grantable
      from pg_proc, aclexplode(proacl) where oid = earlier and grantee <> proowner
    loop
      execute format('grant execute on function %s to %s %s', latest, privilege.target, case when privilege.is_grantable then 'with grant option' end);
      execute format('revoke execute on function %s from %s cascade', earlier, privilege.target);
    end loop;
    execute format('alter function %s rename to ${renamed}', earlier);
  end if;
  -- This also runs after a rename of the schema.
  if to_regproc('${schema}.${renamed}') is not null then
    create or replace function ${schema}.${renamed}(${parameters.join(', ')}) returns text language plpgsql as $function$
    begin
      return ${schema}.add_job(${wordsOf(parameters, 0)});
    end
    $function$;
    grant execute on function ${schema}.${renamed} to public;
  end if;
end $earlier$;
`

const helpersSql = (schema: string): string => `
create or replace function ${schema}.base36(number bigint, width int) returns text language plpgsql immutable as $function$
declare
  digits text := '';
begin
  for place in 1 .. width loop
    digits := substr('0123456789abcdefghijklmnopqrstuvwxyz', (number % 36)::int + 1, 1) || digits;
    number := number / 36;
  end loop;
  return digits;
end
$function$;

-- The length of a string in JavaScript, so that the library accepts and stores a key as this function does.
create or replace function ${schema}.utf16_length(value text) returns int language plpgsql stable strict as $function$
declare
  bytes constant bytea := convert_to(value, 'UTF8');
  characters constant int := length(bytes, 'UTF8');
begin
  if characters = length(bytes) then return characters; end if;
  return characters + (select count(*) from generate_series(0, length(bytes) - 1) as at where get_byte(bytes, at) >= 240);
end
$function$;
-- The owner of add_job may not be the role that creates this function.
grant execute on function ${schema}.utf16_length to public;

create or replace function ${schema}.check_job_key(name text, value text, length_max int)
returns void language plpgsql as $function$
declare
  units constant int := ${schema}.utf16_length(value);
begin
  if units not between 1 and length_max then
    raise invalid_parameter_value using message = format(
      'add_job: %s has %s characters: use 1 to %s, or null for none', name, units, length_max);
  end if;
end
$function$;

create or replace function ${schema}.staged_put(key bytea, value text) returns jsonb language sql stable as $function$
  select jsonb_build_object('kind', 'put', 'key', encode(key, 'base64'), 'value', encode(convert_to(value, 'UTF8'), 'base64'))
$function$;
`

/** Replaces a key that is too long for the key of a row with its hash. */
const shortenSql = (schema: string, key: string): string =>
  `if ${schema}.utf16_length(${key}) > ${limits.idempotencyKeyCharactersMax} then
    ${key} := 'sha256:' || encode(sha256(convert_to(${key}, 'UTF8')), 'hex');
  end if;`

const functionSql = (schema: string): string => `
-- It runs with the privileges of its owner, so that a caller needs none on the tables.
create or replace function ${schema}.add_job(${PARAMETERS.join(', ')})
returns text language plpgsql security definer set search_path = pg_catalog, pg_temp ${PLAN_SETTINGS} as $function$
declare
  zero constant bytea := decode('00', 'hex');
  now_at constant timestamptz := clock_timestamp();
  now_us constant bigint := round(extract(epoch from now_at)::numeric * 1000000);
  added_ms constant bigint := now_us / 1000;
  -- Orders the jobs of one millisecond.
  sequence_number constant int := 1 + now_us % 1000;
  -- One space stands for no data.
  data_text constant text := coalesce(data::text, ' ');
  data_bytes constant int := length(convert_to(data_text, 'UTF8'));
  data_bytes_max constant int := ${DATA_BYTES_MAX} - greatest(0, length(convert_to(to_json(key)::text, 'UTF8')) - ${RESERVED_KEY_BYTES});
  due_ms bigint := added_ms;
  problem text;
  digest text;
  hash text;
  job_id text;
  queue_prefix bytea;
  rank_text text;
  due_text text;
  order_text text;
  job_position bytea;
  job_value text;
  watched_key bytea;
  absent_key bytea;
  unique_row jsonb;
  may_be_duplicate boolean := true;
  operations jsonb;
  comparisons jsonb := '[]';
  requests jsonb := '[]';
begin
  priority := coalesce(priority, 0);
  problem := case
    when queue is null or queue !~ '^${WIDE_NAME_PATTERN}$' then format(
      'the queue name is %L: ${WIDE_NAME_ADVICE}', left(queue, 100))
    when data_bytes > data_bytes_max then format(
      'the data of the job has %s bytes: at most %s are accepted; store it elsewhere, and add its key', data_bytes, data_bytes_max)
    when priority not between -${PRIORITY_MAX} and ${PRIORITY_MAX} then format(
      'priority is %s: use an integer from -${PRIORITY_MAX} to ${PRIORITY_MAX}', priority)
    when delay is not null and run_at is not null then 'the job has both delay and run_at: use one of them'
    when delay not between interval '0' and interval '${DELAY_DAYS_MAX} days' then format(
      'delay is %s: use an interval from 0 to ${DELAY_DAYS_MAX} days', delay)
    when run_at > now_at + interval '${DELAY_DAYS_MAX} days' then format(
      'run_at is %s: use a time within ${DELAY_DAYS_MAX} days', run_at)
    when attempts not between 1 and ${ATTEMPTS_MAX} then format('attempts is %s: use an integer from 1 to ${ATTEMPTS_MAX}', attempts)
    when backoff not between interval '0' and interval '${DELAY_DAYS_MAX} days' then format(
      'backoff is %s: use an interval from 0 to ${DELAY_DAYS_MAX} days', backoff)
    when handler_timeout not between interval '1 millisecond' and interval '${TIMEOUT_MS_MAX} milliseconds' then format(
      'handler_timeout is %s: use an interval from 1 to ${TIMEOUT_MS_MAX} milliseconds', handler_timeout)
    when unique_key is not null and idempotency_key is not null then 'the job has both unique_key and idempotency_key: use one of them'
  end;
  if problem is not null then raise invalid_parameter_value using message = 'add_job: ' || problem; end if;
  perform ${schema}.require_format(${STORE_FORMAT}),
    ${schema}.check_job_key('idempotency_key', idempotency_key, ${KEY_CHARACTERS_MAX}),
    ${schema}.check_job_key('unique_key', unique_key, ${KEY_CHARACTERS_MAX}),
    ${schema}.check_job_key('key', key, ${KEY_CHARACTERS_MAX}),
    ${schema}.check_job_key('name', name, ${JOB_NAME_CHARACTERS_MAX});
  ${shortenSql(schema, 'idempotency_key')}
  ${shortenSql(schema, 'unique_key')}

  run_at := coalesce(run_at, now_at + delay);
  if run_at > now_at then due_ms := ceil(round(extract(epoch from run_at)::numeric, 6) * 1000); end if;
  digest := encode(sha256(convert_to(key, 'UTF8')), 'hex');
  if key is not null then
    hash := ${schema}.base36(('x' || substr(digest, 1, 12))::bit(48)::bigint, 6)
      || ${schema}.base36(('x' || substr(digest, 13, 12))::bit(48)::bigint, 6);
  end if;
  job_id := coalesce(idempotency_key, concat(
    ${schema}.base36(due_ms, 9), ${schema}.base36(sequence_number, 3), ${schema}.base36(priority + ${PRIORITY_MAX}, 1),
    ${schema}.base36(('x' || right(gen_random_uuid()::text, 12))::bit(48)::bigint, 8), hash));

  queue_prefix := '+queue'::bytea || zero || convert_to(queue, 'UTF8') || zero;
  rank_text := lpad((${PRIORITY_MAX} - priority)::text, 2, '0');
  due_text := lpad(to_hex(due_ms), 12, '0');
  order_text := lpad(to_hex(sequence_number), 4, '0');
  job_position := rank_text::bytea || zero || (due_text || order_text)::bytea || zero || convert_to(job_id, 'UTF8');
  job_value := concat('{"id":', to_json(job_id), ',"addedAt":', added_ms, ',"begun":0',
    case when idempotency_key is not null then ',"isOnce":true' end, ',"group":' || to_json(key)::text,
    ',"uniqueKey":' || to_json(unique_key)::text, ',"name":' || to_json(name)::text, ',"attempts":' || attempts,
    ',"backoffMs":' || trim_scale(round(extract(epoch from backoff)::numeric * 1000, 3)),
    ',"handlerTimeoutMs":' || trim_scale(round(extract(epoch from handler_timeout)::numeric * 1000, 3)),
    '}', chr(10), data_text);
  if key is null then
    watched_key := queue_prefix || 'job'::bytea || zero || job_position;
    operations := jsonb_build_array(${schema}.staged_put(watched_key, job_value));
  else
    -- A job with a key comes with a notice if it is due, and otherwise with a turn at its due time.
    watched_key := queue_prefix || case when due_ms = added_ms then 'new'::bytea
      else 'next'::bytea || zero || rank_text::bytea || zero || (due_text || '0000')::bytea end || zero || hash::bytea;
    operations := jsonb_build_array(
      ${schema}.staged_put(
        queue_prefix || 'group'::bytea || zero || hash::bytea || zero || 'e'::bytea || zero || job_position, job_value),
      ${schema}.staged_put(watched_key,
        case when due_ms = added_ms then '' else format('{"id":"%s","addedAt":0,"begun":0}', hash) || chr(10) end));
  end if;
  if idempotency_key is not null then
    absent_key := queue_prefix || 'used'::bytea || zero || convert_to(job_id, 'UTF8');
    -- PostgreSQL's text cannot contain a zero byte, so its JSON escape is written out.
    operations := operations || ${schema}.staged_put(absent_key, concat(
      '{"at":"', rank_text, chr(92), 'u0000', due_text, order_text, chr(92), 'u0000', substr(to_json(job_id)::text, 2),
      ',"hash":"' || hash || '"', '}'));
  elsif unique_key is not null then
    absent_key := queue_prefix || 'unique'::bytea || zero || convert_to(unique_key, 'UTF8');
    operations := operations || ${schema}.staged_put(absent_key, job_id);
    unique_row := jsonb_build_object('queue', encode(queue_prefix, 'base64'), 'key', encode(absent_key, 'base64'), 'addedAt', added_ms);
    -- Reads could abort a serializable transaction, so it leaves everything to the drain.
    if not (${isSerializableSql}) then
      requests := requests || coalesce(${schema}.free_stale_key(unique_row), '[]');
      -- At repeatable read, the key may have been taken since the snapshot.
      may_be_duplicate := current_setting('transaction_isolation') = 'repeatable read'
        or requests = '[]' and exists (select from ${schema}.entry where entry.key = absent_key);
    end if;
    if may_be_duplicate then
      unique_row := unique_row || jsonb_build_object('add', concat(priority, ' ', due_ms, ' ', sequence_number, chr(10), job_value));
      requests := requests || ('{"compare": [], "ranges": [], "operations": []}'::jsonb || jsonb_build_object('uniqueKey', unique_row));
    end if;
  end if;
  if absent_key is not null then comparisons := jsonb_build_array(jsonb_build_array(encode(absent_key, 'base64'), 0)); end if;
  perform ${schema}.${ofFormat('stage')}(
    requests || jsonb_build_object('compare', comparisons, 'ranges', '[]'::jsonb, 'operations', operations), 'null', 0);

  -- No client follows this transaction. The notification is delivered at its COMMIT, and asks for a drain.
  if wake_workers is not false then
    perform ${tryNotifySql('channel', `'${STAGED_NOTIFICATION}'`)} from (
      select channel from ${schema}.watcher
      where prefix = queue_prefix and due > now_at and watched_key >= from_key and (to_key is null or watched_key < to_key)
      group by channel order by max(due) desc limit ${NOTIFIED_CLIENTS}
    ) as listening;
  end if;
  return job_id;
end
$function$;`
