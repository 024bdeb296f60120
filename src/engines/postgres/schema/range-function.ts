import { ofFormat } from './format.ts'
import { PLAN_SETTINGS } from './plan-settings.ts'
import { drainedSql } from './staging.ts'
import { AFTER_ALL_KEYS } from './tables.ts'

/**
 * Returns the SQL that creates `read_keys`, and `read_ranges`, which reads several short key ranges in one call (see
 * `short-ranges.ts`). `schema` is a quoted identifier.
 */
export const rangeFunctionSql = (schema: string): string => `
-- A plain query would scan the whole table if it has few live rows, and many that an old snapshot keeps.
create or replace function ${schema}.read_keys(wanted bytea[]) returns setof ${schema}.entry language plpgsql stable
${PLAN_SETTINGS}
as $function$
begin
  return query select * from ${schema}.entry where key = any(wanted);
end
$function$;

-- Returns the rows of several ranges from one snapshot, each with the index of its range. If a range is strong and
-- overlaps a staged row, it gets one row without a key instead.
create or replace function ${schema}.${ofFormat('read_ranges')}(ranges jsonb)
returns table (range_index int, key bytea, value bytea, version bigint) language plpgsql stable
${PLAN_SETTINGS}
as $function$
#variable_conflict use_column
declare
  has_staged constant boolean := ${schema}.leads() and exists (select from ${schema}.staged where id > ${drainedSql(schema)});
  wanted jsonb;
  low bytea;
  high bytea;
  rows_max int;
  bytes_max int;
begin
  for i in 0 .. jsonb_array_length(ranges) - 1 loop
    wanted := ranges->i;
    low := decode(wanted->>'from', 'base64');
    high := coalesce(decode(wanted->>'to', 'base64'), ${AFTER_ALL_KEYS});
    rows_max := wanted->'limit';
    bytes_max := wanted->'valueBytesMax';
    if has_staged and wanted->'isStrong' = 'true' and ${schema}.is_range_staged(low, high) then
      range_index := i;
      return next;
    elsif wanted->'reverse' = 'true' then
      ${pageSql(schema, 'desc')}
    else
      ${pageSql(schema, 'asc')}
    end if;
  end loop;
end
$function$;
`

const pageSql = (schema: string, order: 'asc' | 'desc'): string =>
  `return query select i, key, case when length(value) > bytes_max then substring(value for bytes_max) else value end, version
        from ${schema}.entry where key >= low and key < high order by key ${order} limit rows_max;`
