import { limits } from '../../../ports/key-value/limits.ts'
import { isReservedSql } from './change-marks.ts'
import { PLAN_SETTINGS } from './plan-settings.ts'
import { AFTER_ALL_KEYS } from './tables.ts'

/**
 * Returns the part of the SQL function `apply_requests` that runs a claim once its comparisons have passed. A claim selects
 * rows, such as due jobs, and moves them to new keys; if it finds none, it writes nothing. The variable `result` gets
 * only row counts, because it is stored for retries and should stay small.
 */
export const claimSql = (schema: string): string => `
      declare
        label constant bytea := decode(request->>'label', 'base64');
        marker constant bytea := decode(request->>'marker', 'base64');
        selection jsonb;
        rows_max int;
        candidate record;
        selected_count int;
        counts int[] := '{}';
        has_more boolean[] := '{}';
        size_bytes int := 0;
        old_rows tid[] := '{}';
        new_keys bytea[] := '{}';
        new_values bytea[] := '{}';
      begin
        place := 0;
        for i in 0 .. jsonb_array_length(request->'claim') - 1 loop
          selection := request->'claim'->i;
          rows_max := selection->'limit';
          selected_count := 0;
          if size_bytes < ${limits.claimBytesMax} then
            -- The lateral join scans the sources in order, and stops when the loop does.
            for candidate in
              select waiting.* from jsonb_array_elements(selection->'sources') as source, lateral (
                select ctid as address, key, value,
                  decode(source->>'into', 'base64') || substring(key from (source->'prefixBytes')::int + 1) as new_key
                from ${schema}.entry
                where key >= decode(source->>'from', 'base64') and key < coalesce(decode(source->>'to', 'base64'), ${AFTER_ALL_KEYS})
                  and length(key) <= (source->'keyBytesMax')::int and length(value) + length(label) <= ${limits.valueBytesMax}
                  and (marker is null or position(marker in value) = 0
                    or position(decode('0a', 'hex') in substring(value for position(marker in value) + length(marker) - 1)) > 0)
                order by key limit rows_max
              ) as waiting limit rows_max
            loop
              part_value := label || candidate.value;
              old_rows := array_append(old_rows, candidate.address);
              new_keys := array_append(new_keys, candidate.new_key);
              new_values := array_append(new_values, part_value);
              changes := array_append(changes, (at_commit + 1, place + 1, candidate.key, null)::${schema}.change);
              changes := array_append(changes, (at_commit + 1, place + 2, candidate.new_key, part_value)::${schema}.change);
              place := place + 2;
              if not (${isReservedSql('candidate.key')} and ${isReservedSql('candidate.new_key')}) then
                operation_keys := operation_keys || array[candidate.key, candidate.new_key];
              end if;
              selected_count := selected_count + 1;
              size_bytes := size_bytes + length(candidate.value);
              exit when size_bytes >= ${limits.claimBytesMax};
            end loop;
          end if;
          counts := array_append(counts, selected_count);
          has_more := array_append(has_more, selected_count = rows_max or size_bytes >= ${limits.claimBytesMax});
        end loop;
        result := jsonb_build_object('committed', true, 'version', 0, 'counts', counts, 'hasMore', has_more);
        if place > 0 then
          at_commit := at_commit + 1;
          result := result || jsonb_build_object('version', at_commit);
          delete from ${schema}.entry where ctid = any(old_rows);
          insert into ${schema}.entry select unnest(new_keys), unnest(new_values), at_commit
            on conflict (key) do update set value = excluded.value, version = excluded.version, due = null, lease = null;
        end if;
      end;`

/**
 * Returns the SQL function that adds the field `moved` to the response of each claim in `result` that moved
 * rows: the old key and the new value of each row, in hexadecimal and separated by commas. The rows are read from
 * the change feed, so that they are also available when a batch is resent.
 */
export const movedRowsSql = (schema: string): string => `
create or replace function ${schema}.with_moved_rows(result jsonb) returns jsonb language plpgsql ${PLAN_SETTINGS} as $function$
declare
  answers constant jsonb := result->'answers';
begin
  if not jsonb_path_exists(result, '$.answers[*].counts') then return result; end if;
  for i in 0 .. jsonb_array_length(answers) - 1 loop
    continue when answers->i->'counts' is null or answers->i->'version' = '0';
    result := jsonb_set(result, array['answers', i::text, 'moved'], to_jsonb(array_to_string(array(
      select encode(coalesce(value, key), 'hex') from ${schema}.change
      where commit = (answers->i->'version')::bigint
        -- Change marks follow the moved rows.
        and ordinal <= (select 2 * sum(moved::int) from jsonb_array_elements_text(answers->i->'counts') as moved)
      order by ordinal), ',')));
  end loop;
  return result;
end
$function$;`
