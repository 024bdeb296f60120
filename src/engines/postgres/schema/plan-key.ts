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
substring(${place} for 2) <= '18' and btrim(substring(${place} for 2), '0123456789') = '' and get_byte(${place}, 2) = 0
  and btrim(substring(${place} from 4), '0123456789abcdef') = '' and substring(${place} from 4 for 12) <= moment`

/** The field `turn` of a key's state, as text. */
export const turnJsonSql = (hash: string, place: string): string => fragment`
format('{"id":"%s","priority":%s,"dueAt":%s,"order":%s}', encode(${hash}, 'escape'), 9 - ${rankSql(place)},
  ${dueAtSql(place)}, ${numberSql(`substring(${place} from 16)`)})`

/**
 * Returns the SQL function that plans the visit of one job key with one slot and no rate limit. It writes nothing.
 *
 * `readGroup` and `planTurns` define the rule. This function covers only their usual cases, and
 * `test/engines/postgres/jobs/key-starts` holds it to the rows that they write.
 */
export const planKeySql = (schema: string): string => fragment`
-- queue is the prefix of the queue's rows, row_key the key of a turn or notice, and moment the worker's time and sequence number
-- in 16 hexadecimal digits. The caller holds the lock, has checked the queue's limits, and provides the planner settings.
--
-- verdict   null    Something is unusual, and a worker must serve the key. The other results have no meaning.
--           idle    The key has no job. Delete state_row, if any.
--           busy    Its slot is occupied. Write new_state, if any.
--           only    A job can start: delete job_row, and write run_value (after a label), an empty slot_key and new_state, if any.
--                   The key was idle, and has no other job.
--           last    The same, but the key was not idle.
--           more    The same, but another job waits.
-- place     The key's place in the round-robin order, if a job can start.
-- sorted    The field of that name for the key's state, after a comma, or an empty string.
create or replace function ${schema}.plan_key(queue bytea, row_key bytea, moment bytea,
  out verdict text, out place bytea, out job_row tid, out job_key bytea, out run_key bytea, out run_value bytea,
  out slot_key bytea, out state_row tid, out state_key bytea, out new_state bytea, out sorted text)
language plpgsql stable strict as $function$
declare
  hash constant bytea := substring(row_key from length(row_key) - 11);
  prefix constant bytea := queue || ${bytesSql('group\0')} || hash || ${ZERO};
  turn bytea;
  stored record;
  old_state bytea;
  state jsonb;
  sorted_priority int;
  sorted_version bigint;
  is_busy boolean := false;
  job_count int := 0;
  job_place bytea;
  job_version bigint;
  line_end int;
  metadata jsonb;
  is_delayed boolean;
  priority int;
  versions bigint[];
begin
  if row_key <> queue || ${bytesSql('new\0')} || hash then
    turn := substring(row_key from length(queue) + 6 for ${PLACE_BYTES});
    if row_key <> queue || ${bytesSql('next\0')} || turn || ${ZERO} || hash or not (${isDuePlaceSql('turn')}) then return; end if;
  end if;
  if btrim(hash, '0123456789abcdefghijklmnopqrstuvwxyz') <> '' then return; end if;
  -- The key is paused, or has limits of its own.
  if exists (select from ${schema}.entry where key = ${controlPrefixSql('queue')} || ${bytesSql('control\0')} || hash) then return; end if;

  -- A usual key starts with its state, its slot and jobs that wait for their first attempt, each of which may be missing.
  for stored in
    select ctid as address, substring(key from length(prefix) + 1) as rest, version, case when length(value) <= ${JOB_BYTES_MAX} then value end as value
    from ${schema}.entry where key >= prefix and key < overlay(prefix placing ${bytesSql('\x01')} from length(prefix)) order by key limit 3
  loop
    if stored.rest = 'a' then
      ${readStateSql}
    elsif stored.rest = ${FIRST_SLOT} and stored.value = '' then
      is_busy := true;
    else
      ${readJobSql}
      exit when is_busy or job_count = 2;
    end if;
  end loop;

  state_key := prefix || 'a'::bytea;
  if is_busy then
    -- The completion of the running job writes a turn. A job that outranks it needs one earlier.
    if jsonb_typeof(state->'priority') is distinct from 'number' or priority > (state->>'priority')::int then return; end if;
    priority := state->>'priority';
  elsif job_count = 0 then
    verdict := 'idle';
    return;
  elsif substring(turn for 2) <> substring(place for 2) then
    return;
  elsif job_count = 2 and not is_delayed and (sorted_priority = priority and sorted_version >= job_version) is not true then
    ${checkOrderSql(schema)}
  end if;

  sorted := coalesce(',"sorted":{"priority":' || sorted_priority || ',"version":' || sorted_version || '}', '');
  verdict := case when is_busy then 'busy' when job_count = 2 then 'more' when state is null then 'only' else 'last' end;
  new_state := nullif(('{"priority":' || priority || sorted || case verdict when 'only' then ',"hasOneJob":true}' else '}' end)::bytea, old_state);
  slot_key := prefix || ${FIRST_SLOT};
  if turn is not null then
    place := turn;
  elsif state is not null then
    place := overlay(place placing moment from 4);
  else
    place := overlay(place placing lpad(to_hex(greatest(0, ${dueAtSql('place')} - ${HEAD_START_MS})), 12, '0')::bytea from 4);
  end if;
exception when ${DATA_ERRORS} or feature_not_supported then
  -- A row cannot be decoded here. The worker decodes it, or reports it.
  verdict := null;
end
$function$;
`

const readStateSql = fragment`
state_row := stored.address;
old_state := stored.value;
state := convert_from(old_state, 'UTF8')::jsonb;
if state - '{${USUAL_STATE_FIELDS.join()}}'::text[] is distinct from '{}' then return; end if;
if state->'turn' is not null then
  -- The key may wait elsewhere in the round-robin order.
  if turn is null or state->'turn' <> ${turnJsonSql('hash', 'turn')}::jsonb then return; end if;
end if;
-- A scan precedes the state that records it, unless a copy to another store has lowered the versions.
if (state->'sorted'->>'version')::bigint < stored.version then
  sorted_priority := state->'sorted'->>'priority';
  sorted_version := state->'sorted'->>'version';
end if;`

const readJobSql = fragment`
job_place := substring(stored.rest from 3 for ${PLACE_BYTES});
line_end := position(${bytesSql('\n')} in stored.value);
metadata := convert_from(substring(stored.value for line_end), 'UTF8')::jsonb;
if (
  stored.rest = ${bytesSql('e\0')} || job_place || ${ZERO} || convert_to(metadata->>'id', 'UTF8')
  and ${isDuePlaceSql('job_place')}
  and jsonb_typeof(metadata->'id') = 'string' and jsonb_typeof(metadata->'group') = 'string' and metadata->'begun' = '0'
  and not jsonb_exists_any(metadata, '{${UNUSUAL_JOB_FIELDS.join()}}')
  and substring(stored.value from line_end - 1 for 1) = '}'
) is not true then return; end if;
job_count := job_count + 1;
if job_count = 1 then
  place := job_place;
  priority := 9 - ${rankSql('place')};
  is_delayed := (${dueAtSql('place')} <= (metadata->'addedAt')::numeric) is not true;
  job_row := stored.address;
  job_key := prefix || stored.rest;
  job_version := stored.version;
  run_key := queue || 'run'::bytea || substring(stored.rest from 2);
  run_value := overlay(stored.value placing (',"slot":0,"addedIn":' || job_version)::bytea from line_end - 1 for 0);
end if;`

const checkOrderSql = (schema: string): string => `
-- Rows are sorted by their producers' clocks, but jobs start in the order of their commits.
versions := array(
  select version from ${schema}.entry
  where key >= job_key and key < substring(job_key for length(prefix) + 4) || ${bytesSql('\x01')} order by key limit ${SCAN_ROWS_MAX + 1});
if cardinality(versions) > ${SCAN_ROWS_MAX} then return; end if;
for i in 2 .. cardinality(versions) loop
  if versions[i] < versions[i - 1] then return; end if;
end loop;
sorted_priority := priority;
sorted_version := versions[cardinality(versions)];`
