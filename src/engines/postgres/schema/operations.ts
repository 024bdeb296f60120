import { BLOB_KEYSPACE_PREFIX } from '../../../ports/key-value/blob-keys.ts'
import { fragment } from './fragment.ts'

// Fragments of the SQL function `apply_requests`, which evaluate the commit held in the variable `request`. Short lists of
// comparisons or operations are handled row by row, because a set-based statement has a higher start-up cost.

const SET_BASED_COMPARISONS_MIN = 3
const SET_BASED_OPERATIONS_MIN = 6

/** An SQL condition on `key`. The change feed omits the rows of blobs, because it would hold a second copy of each chunk. */
export const IS_IN_FEED = `substr(key, 1, ${BLOB_KEYSPACE_PREFIX.length}) <> '${BLOB_KEYSPACE_PREFIX}'::bytea`

/** Returns SQL that evaluates the comparisons of `request`, and sets `result` if one fails. */
export const compareSql = (schema: string): string => fragment`
declare
  parts jsonb := request->'compare';
  part jsonb;
  part_key bytea;
  part_version bigint;
  found_versions bigint[] := '{}';
  holds boolean := true;
begin
  if parts = '[]' then
    null;
  elsif jsonb_array_length(parts) >= ${SET_BASED_COMPARISONS_MIN} then
    select array_agg(version), bool_and(version = expected) into found_versions, holds from (
      select (comparison->1)::bigint as expected,
        coalesce((select version from ${schema}.entry where key = decode(comparison->>0, 'base64')), 0) as version
      from jsonb_array_elements(parts) as comparison offset 0
    ) as compared;
  else
    for i in 0 .. jsonb_array_length(parts) - 1 loop
      part_key := decode(parts->i->>0, 'base64');
      select version into part_version from ${schema}.entry where key = part_key;
      part_version := coalesce(part_version, 0);
      found_versions := array_append(found_versions, part_version);
      holds := holds and part_version = (parts->i->1)::bigint;
    end loop;
  end if;
  if holds and request->'written' is not null then
    holds := exists (select from ${schema}.entry
      where key = decode(request->'written'->>0, 'base64') and value = decode(request->'written'->>1, 'base64'));
  end if;
  if request->'ranges' <> '[]' then
    parts := request->'ranges';
    for i in 0 .. jsonb_array_length(parts) - 1 loop
      exit when not holds;
      part := parts->i;
      -- One row more than expected is enough to detect a change, however long the range has become.
      select count(*) = jsonb_array_length(part->2) and coalesce(bool_and((key, version) in (
          select decode(row->>0, 'base64'), (row->>1)::bigint from jsonb_array_elements(part->2) as row
        )), true)
        into holds from (
          select key, version from ${schema}.entry
            where key >= decode(part->>0, 'base64') and key < coalesce(
              decode(part->>1, 'base64'), (select key || decode('00', 'hex') from ${schema}.entry order by entry.key desc limit 1))
            limit jsonb_array_length(part->2) + 1
        ) as present;
    end loop;
  end if;
  if not holds then result := jsonb_build_object('committed', false, 'found', found_versions); end if;
end;`

/** Lowers the watermark of expiry after a write at `written_at`. */
export const LOWER_WATERMARK_SQL = `
-- If the clock has gone back, the new rows may be due before the watermark.
marks.entry_due := least(marks.entry_due, written_at);`

/** Returns SQL that applies the operations of `request` as the next commit, and sets `result`, `operation_keys`, `existed` and `place`. */
export const operationsSql = (schema: string): string => fragment`
declare
  parts constant jsonb := request->'operations';
  -- One time for all operations, so that a row and its index entries expire together.
  written_at constant timestamptz := clock_timestamp();
  -- Null unless the commit has an append.
  numbers bigint[];
begin
  at_commit := at_commit + 1;
  if jsonb_array_length(parts) >= ${SET_BASED_OPERATIONS_MIN} and not jsonb_path_exists(parts, '$[*].count') then
    ${setBasedSql(schema)}
  else
    ${rowByRowSql(schema)}
  end if;
  result := jsonb_build_object('committed', true, 'version', at_commit, 'existed', existed);
  if numbers is not null then result := result || jsonb_build_object('numbers', numbers); end if;
  ${LOWER_WATERMARK_SQL}
end;`

const OVERWRITE = `on conflict (key) do update
  set value = excluded.value, version = excluded.version, due = excluded.due, lease = excluded.lease`

/**
 * Returns SQL that applies all operations of a commit in one statement. Their keys are distinct, so their order matters
 * only in the change feed. A null value is a deletion.
 */
const setBasedSql = (schema: string): string => fragment`
with operation as materialized (
  select ordinal, decode(item->>'key', 'base64') as key, decode(item->>'value', 'base64') as value,
    (item->>'ttl')::float8 as ttl_ms, (item->>'lease')::bigint as lease
  from jsonb_array_elements(parts) with ordinality as each (item, ordinal)
), deleted as (
  delete from ${schema}.entry where key = any(array(select key from operation where value is null)) returning key
), written as (
  insert into ${schema}.entry
    select key, value, at_commit, written_at + ttl_ms * interval '1 millisecond', lease
    from operation where value is not null
    ${OVERWRITE} returning key, xmax <> 0 as is_update
), outcome as materialized (
  select key, value, key in (select key from deleted union all select key from written where is_update) as was_present
  from operation
), feed as (
  insert into ${schema}.change
    select at_commit, row_number() over (), key, value from outcome
    where (was_present or value is not null) and ${IS_IN_FEED}
)
select array_agg(was_present), array_agg(key), count(*) filter (where was_present or value is not null)
  into existed, operation_keys, place from outcome;`

const rowByRowSql = (schema: string): string => fragment`
declare
  part jsonb;
  part_key bytea;
  part_value bytea;
  part_due timestamptz;
  lease_id bigint;
  is_append boolean;
  number bigint;
  was_present boolean;
begin
  place := 0;
  existed := '{}';
  for i in 0 .. jsonb_array_length(parts) - 1 loop
    part := parts->i;
    part_key := decode(part->>'key', 'base64');
    part_value := decode(part->>'value', 'base64');
    if part->>'kind' = 'delete' then
      delete from ${schema}.entry where key = part_key;
      was_present := found;
    else
      is_append := part->>'kind' = 'append';
      if is_append then
        insert into ${schema}.sequence values (part_key, (part->>'count')::bigint)
          on conflict (key) do update set last = sequence.last + excluded.last returning last into number;
        part_key := part_key || convert_to(lpad(number::text, 16, '0'), 'utf8');
        if numbers is null then numbers := array_fill(0, array[jsonb_array_length(parts)]); end if;
        numbers[i + 1] := number;
      end if;
      part_due := written_at + (part->>'ttl')::float8 * interval '1 millisecond';
      lease_id := (part->>'lease')::bigint;
      -- xmax is set if the row existed, because the update has locked it.
      insert into ${schema}.entry values (part_key, part_value, at_commit, part_due, lease_id)
        ${OVERWRITE} returning not is_append and xmax <> 0 into was_present;
    end if;
    if was_present or part_value is not null then
      place := place + 1;
      changes := array_append(changes, (at_commit, place, part_key, part_value, null, null)::${schema}.change);
    end if;
    existed := array_append(existed, was_present);
    operation_keys := array_append(operation_keys, part_key);
  end loop;
end;`
