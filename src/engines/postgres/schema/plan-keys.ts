import { bytesSql } from './change-marks.ts'
import { fragment } from './fragment.ts'
import { DATA_ERRORS } from './staging.ts'

/** A larger job is left to the worker, so that neither a claim nor an offer reads large values under the lock. */
export const JOB_BYTES_MAX = 16_384
/** The worker checks the order of a longer backlog, and records the result in the key's state. */
const SCAN_ROWS_MAX = 32
/** See `plan-turns.ts`. */
const HEAD_START_MS = 60_000
/** A job with one of these fields has started before, or may have to be dismissed. */
const UNUSUAL_JOB_FIELDS = ['addedIn', 'slot', 'isUnordered', 'spared', 'by', 'expiresAt', 'debounce']
/** A state with any other field is unusual. */
const USUAL_STATE_FIELDS = ['turn', 'priority', 'sorted', 'hasOneJob']

export const ZERO = bytesSql('\0')
const NEWLINE = bytesSql('\n')
const FIRST_SLOT = bytesSql('b\x000')

// A place is a position without its id: two digits of rank, a zero byte, and 12 and 4 hexadecimal digits of due time and
// sequence number. Places sort in queue order.
export const PLACE_BYTES = 19

/** The prefix of the rows that hold the pause of a queue and the controls of its keys. See `controlQueueOf`. */
export const controlPrefixSql = (queue: string): string =>
  `case substring(${queue} from 8 for 1) when '+' then substring(${queue} for position(':' in ${queue})) || ${bytesSql('ended:control\0')} else ${queue} end`

const numberSql = (hex: string): string => `('x' || lpad(encode(${hex}, 'escape'), 16, '0'))::bit(64)::bigint`
export const rankSql = (place: string): string => `encode(substring(${place} for 2), 'escape')::int`
export const dueAtSql = (place: string): string => numberSql(`substring(${place} from 4 for 12)`)

const isDuePlaceSql = (place: string): string => fragment`
substring(${place} for 2) <= '18' and btrim(substring(${place} for 2), '0123456789') = '' and substring(${place} from 3 for 1) = ${ZERO}
  and btrim(substring(${place} from 4), '0123456789abcdef') = '' and substring(${place} from 4 for 12) <= moment`

/** The field `turn` of a key's state, as text. */
export const turnJsonSql = (hash: string, place: string): string => fragment`
format('{"id":"%s","priority":%s,"dueAt":%s,"order":%s}', encode(${hash}, 'escape'), 9 - ${rankSql(place)},
  ${dueAtSql(place)}, ${numberSql(`substring(${place} from 16)`)})`

/**
 * Returns the SQL function that plans the visits of job keys with one slot and no rate limit, in one query. It writes nothing.
 *
 * `readGroup` and `planTurns` define the rule. This function covers only their usual cases, and
 * `test/engines/postgres/jobs/key-starts` holds it to the rows that they write.
 */
export const planKeysSql = (schema: string): string => fragment`
${checkOrderSql(schema)}

-- queue is the prefix of the queue's rows, and moment the worker's time and sequence number in 16 hexadecimal digits. The result
-- has a row for each turn and notice in row_keys, in the order of place, or no rows if a stored value cannot be decoded here.
-- The caller holds the lock, has checked the queue's limits, and provides the planner settings.
--
-- nth       The index in row_keys.
-- verdict   null    Something is unusual, and a worker must serve the key. The other results have no meaning.
--           idle    The key has no job. Delete state_row, if any.
--           busy    Its slot is occupied. Write new_state, if any.
--           only    A job can start: delete job_row, and write run_value (after a label), an empty slot_key and new_state, if any.
--                   The key was idle, and has no other job.
--           last    The same, but the key was not idle.
--           more    The same, but another job waits.
-- place     The key's place in the round-robin order, if a job can start.
-- sorted    The field of that name for the key's state, after a comma, or an empty string.
create or replace function ${schema}.plan_keys(queue bytea, row_keys bytea[], moment bytea)
returns table (nth bigint, hash bytea, verdict text, place bytea, job_row tid, job_key bytea, run_key bytea, run_value bytea,
  slot_key bytea, state_row tid, state_key bytea, new_state bytea, sorted text, unusual_count bigint)
language plpgsql stable as $function$
#variable_conflict use_column
declare
  controls constant bytea := ${controlPrefixSql('queue')} || ${bytesSql('control\0')};
  notices constant bytea := queue || ${bytesSql('new\0')};
begin
  -- "offset 0" keeps the planner from repeating the expressions of a step wherever a later step uses them.
  return query with selected as (
    ${selectedSql} offset 0
  ), stored as (
    ${storedSql(schema)} offset 0
  ), decoded as (
    ${decodedSql(schema)} offset 0
  ), judged as (
    ${judgedSql(schema)} offset 0
  )
  ${plansSql};
exception when ${DATA_ERRORS} or feature_not_supported then
  -- The sort precedes the first result, so there is none. The worker decodes the row, or reports it.
  return;
end
$function$;
`

const HASH = 'substring(row_key from length(row_key) - 11)'

const selectedSql = fragment`
select nth, row_key, ${HASH} as hash, queue || ${bytesSql('group\0')} || ${HASH} || ${ZERO} as prefix,
  case when row_key <> notices || ${HASH} then substring(row_key from length(queue) + 6 for ${PLACE_BYTES}) end as turn,
  -- The worker merges the rows of a key that has several.
  count(*) over (partition by ${HASH}) = 1 as is_single
from unnest(row_keys) with ordinality as given (row_key, nth)
where substring(row_key from length(queue) + 1 for 3) <> 'job'`

const FIRST_LINE = `substring(value for position(${NEWLINE} in value))`
const JOB_PLACE = `substring(rest from 3 for ${PLACE_BYTES})`

/** One row of arrays, with an element for each of a key's first three rows. `documents` has a state or the metadata of a job. */
const firstRowsSql = (schema: string): string => fragment`
select array_agg(address) as addresses, array_agg(rest) as rests, array_agg(version) as versions, array_agg(value) as contents,
  array_agg(document) as documents,
  array_agg((
    rest = ${bytesSql('e\0')} || ${JOB_PLACE} || ${ZERO} || convert_to(document->>'id', 'UTF8')
    and ${isDuePlaceSql(JOB_PLACE)}
    and jsonb_typeof(document->'id') = 'string' and jsonb_typeof(document->'group') = 'string' and document->'begun' = '0'
    and not jsonb_exists_any(document, '{${UNUSUAL_JOB_FIELDS.join()}}')
  ) is true) as are_usual_jobs
from (
  select ctid as address, substring(key from length(prefix) + 1) as rest, version, case when length(value) <= ${JOB_BYTES_MAX} then value end as value,
    case
      when length(value) not between 1 and ${JOB_BYTES_MAX} then null
      when length(key) = length(prefix) + 1 then convert_from(value, 'UTF8')::jsonb
      -- jsonb refuses some of the escapes that a job's key may need, and that error would affect the other keys.
      when substring(value from position(${NEWLINE} in value) - 1 for 1) = '}' and position(${bytesSql('\\u')} in ${FIRST_LINE}) = 0
        then convert_from(${FIRST_LINE}, 'UTF8')::jsonb
    end as document
  from ${schema}.entry where key >= prefix and key < overlay(prefix placing ${bytesSql('\x01')} from length(prefix)) order by key limit 3
) as first_rows`

const storedSql = (schema: string): string => fragment`
-- A usual key starts with its state, its slot and jobs that wait for their first attempt, each of which may be missing.
select *, case when rests[1] is distinct from 'a' then 1 when rests[2] = ${FIRST_SLOT} and contents[2] = '' then 3 else 2 end as first_job,
  case when rests[1] = 'a' then coalesce(documents[1], '[]') end as state
from selected, lateral (
  ${firstRowsSql(schema)}
) as arrays`

const decodedSql = (schema: string): string => fragment`
select nth, hash, prefix, turn, state, first_job = 3 as is_busy, case when first_job > 1 then addresses[1] end as state_row, contents[1] as old_state,
  addresses[first_job] as job_row, rests[first_job] as rest, substring(rests[first_job] from 3 for ${PLACE_BYTES}) as job_place,
  versions[first_job] as job_version, contents[first_job] as job, documents[first_job] as metadata, first_job < cardinality(rests) as has_next,
  is_single and btrim(hash, '0123456789abcdefghijklmnopqrstuvwxyz') = ''
    and (turn is null or row_key = queue || ${bytesSql('next\0')} || turn || ${ZERO} || hash and ${isDuePlaceSql('turn')})
    and (false = any(are_usual_jobs[first_job : first_job + 1])) is not true
    and (state is null or state - '{${USUAL_STATE_FIELDS.join()}}'::text[] = '{}')
    -- A key with this row is paused, or has limits of its own.
    and (select true from ${schema}.entry where key = controls || hash) is null as is_usual,
  -- A scan precedes the state that records it, unless a copy to another store has lowered the versions.
  case when (state->'sorted'->>'version')::bigint < versions[1]
    then array[(state->'sorted'->>'priority')::bigint, (state->'sorted'->>'version')::bigint] else '{}' end as recorded
from stored`

const PRIORITY = `9 - ${rankSql('job_place')}`

const judgedSql = (schema: string): string => fragment`
select *, case when is_usual then ${PRIORITY} end as priority,
  case
    when not is_usual then null
    -- The key may wait elsewhere in the round-robin order.
    when state->'turn' is not null and (turn is null or state->'turn' <> ${turnJsonSql('hash', 'turn')}::jsonb) then null
    -- The completion of the running job writes a turn. A job that outranks it needs one earlier.
    when is_busy then case when jsonb_typeof(state->'priority') = 'number' and (${PRIORITY} > (state->>'priority')::int) is not true then 'busy' end
    when rest is null then 'idle'
    when substring(turn for 2) <> substring(job_place for 2) then null
    when has_next then 'more'
    when state is null then 'only'
    else 'last'
  end as kind,
  case
    when (is_usual and has_next) is not true or recorded[1] = ${PRIORITY} and recorded[2] >= job_version then recorded
    else ${schema}.check_key_order(prefix, rest, metadata, recorded)
  end as in_order
from decoded`

const SORTED = `coalesce(',"sorted":{"priority":' || in_order[1] || ',"version":' || in_order[2] || '}', '')`

const plansSql = fragment`
select nth, hash, case when in_order is not null then kind end,
  case
    when kind is null then null
    when turn is not null then turn
    when state is not null then overlay(job_place placing moment from 4)
    else overlay(job_place placing lpad(to_hex(greatest(0, ${dueAtSql('job_place')} - ${HEAD_START_MS})), 12, '0')::bytea from 4)
  end as place,
  job_row, prefix || rest, queue || 'run'::bytea || substring(rest from 2),
  case when kind is not null then overlay(job placing (',"slot":0,"addedIn":' || job_version)::bytea from position(${NEWLINE} in job) - 1 for 0) end,
  prefix || ${FIRST_SLOT}, state_row, prefix || 'a'::bytea,
  nullif(('{"priority":' || case when is_busy then (state->>'priority')::int else priority end || ${SORTED}
    || case kind when 'only' then ',"hasOneJob":true}' else '}' end)::bytea, old_state),
  ${SORTED},
  count(*) filter (where kind is null or in_order is null) over ()
from judged order by place, nth`

/** It is a function of its own, because a query pays for setting up even those subqueries that it never runs. */
const checkOrderSql = (schema: string): string => fragment`
-- Rows are sorted by their producers' clocks, but jobs start in the order of their commits. For a key whose first job has the row
-- prefix || rest, this returns the priority and the version up to which these orders agree, or null if a worker must find out.
-- The order does not matter for a delayed job, which leaves the result that the key's state has recorded.
create or replace function ${schema}.check_key_order(prefix bytea, rest bytea, metadata jsonb, recorded bigint[])
returns bigint[] language plpgsql stable as $function$
declare
  versions bigint[];
begin
  if (${dueAtSql(JOB_PLACE)} <= (metadata->'addedAt')::numeric) is not true then return recorded; end if;
  versions := array(
    select version from ${schema}.entry
    where key >= prefix || rest and key < prefix || substring(rest for 4) || ${bytesSql('\x01')} order by key limit ${SCAN_ROWS_MAX + 1});
  if cardinality(versions) > ${SCAN_ROWS_MAX} then return null; end if;
  for i in 2 .. cardinality(versions) loop
    if versions[i] < versions[i - 1] then return null; end if;
  end loop;
  return array[9 - ${rankSql(JOB_PLACE)}, versions[cardinality(versions)]];
end
$function$;`
