import { JOB_TEXT, TIME_DIGITS, TRACE_FIELD } from '../../../ports/key-value/bulk-cancellation.ts'
import { bytesSql } from './change-marks.ts'
import { PLAN_SETTINGS } from './plan-settings.ts'
import { AFTER_ALL_KEYS } from './tables.ts'

/** Deleting a larger row costs more than its share of a step. */
const ROW_BYTES_MAX = 8 << 10
/** The bytes of a job's metadata before its time, apart from the id. */
const BEFORE_TIME_BYTES = JOB_TEXT.beforeId.length + JOB_TEXT.beforeTime.length

/** Returns the SQL function that implements `BulkCancellations.cancelInBulk`. */
export const cancelJobsSql = (schema: string): string => `
-- Cancels jobs as the commit at_commit, and returns the response. Its version is 0 if no job matched. The caller holds the lock.
create or replace function ${schema}.cancel_jobs(request jsonb, at_commit bigint, written_at timestamptz) returns jsonb
language plpgsql ${PLAN_SETTINGS} as $function$
declare
  low constant bytea := decode(request->>'from', 'base64');
  high constant bytea := coalesce(decode(request->>'to', 'base64'), ${AFTER_ALL_KEYS});
  rows_max constant int := request->'limit';
  id_at constant int := (request->'idOffset')::int + 1;
  outcome_prefix constant bytea := decode(request->>'outcomePrefix', 'base64');
  templates bytea[];
  outcome_rests bytea[];
  dues timestamptz[];
  -- For each row that is read. Only a job that matches a template has an address.
  keys bytea[];
  addresses tid[];
  outcomes bytea[];
  outcome_dues timestamptz[];
  cancelled int;
begin
  select array_agg(decode(template->>0, 'base64')), array_agg(decode(template->>1, 'base64')),
      array_agg(written_at + (template->>2)::float8 * interval '1 millisecond')
    into templates, outcome_rests, dues from jsonb_array_elements(request->'templates') as template;

  select array_agg(key), array_agg(case when place is not null then address end),
      array_agg(${bytesSql(JOB_TEXT.outcomeStart)} || added_at || outcome_rests[place]), array_agg(dues[place])
    into keys, addresses, outcomes, outcome_dues
    from (
      select address, key, added_at, case when is_job and btrim(added_at, '0123456789') = '' then array_position(templates,
        case when trace_at = 0 then rest else overlay(rest placing '' from trace_at for ${TRACE_FIELD.length}) end) end as place
      from (
        select *, position(${bytesSql(TRACE_FIELD.start)} in rest) as trace_at from (
          select address, key, substring(line from time_at for ${TIME_DIGITS}) as added_at, substring(line from time_at + ${TIME_DIGITS}) as rest,
            substring(line for time_at - 1) = ${bytesSql(JOB_TEXT.beforeId)} || substring(key from id_at) || ${bytesSql(JOB_TEXT.beforeTime)} as is_job
          from (
            select ctid as address, key, greatest(length(key) - id_at, 0) + ${BEFORE_TIME_BYTES + 2} as time_at,
              case when length(value) <= ${ROW_BYTES_MAX} then substring(value for greatest(position(${bytesSql('\n')} in value) - 1, 0)) end as line
            from ${schema}.entry where key >= low and key < high order by key limit rows_max
          ) as stored offset 0
        ) as split
      ) as traced offset 0
    ) as matched;

  delete from ${schema}.entry where ctid = any(array_remove(addresses, null));
  get diagnostics cancelled = row_count;
  insert into ${schema}.entry
    select outcome_prefix || substring(key from id_at), outcome, at_commit, due
    from (select unnest(keys) as key, unnest(outcomes) as outcome, unnest(outcome_dues) as due) as job where outcome is not null
    on conflict (key) do update set value = excluded.value, version = excluded.version, due = excluded.due, lease = null;
  insert into ${schema}.change select at_commit, row_number() over (), key, value from (
    select unnest(array[key, outcome_prefix || substring(key from id_at)]) as key, unnest(array[null, outcome]) as value, unnest(array[true, outcome is not null]) as is_changed
    from (select unnest(keys) as key, unnest(addresses) as address, unnest(outcomes) as outcome) as job where address is not null
  ) as changed where is_changed;
  return jsonb_build_object('committed', true, 'version', least(cancelled, 1) * at_commit, 'cancelled', cancelled,
    'lastKey', case when cardinality(keys) = rows_max then encode(keys[rows_max], 'hex') end);
end
$function$;
`
