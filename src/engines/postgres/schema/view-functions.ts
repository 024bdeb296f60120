import { limits } from '../../../ports/key-value/limits.ts'
import { bytesSql } from './change-marks.ts'
import { DATA_ERRORS } from './staging.ts'

// The views call these functions with the privileges of their reader, so none reads a table. None names the schema
// either, so the views survive a rename. They are parallel unsafe, because an exception block starts a subtransaction.

const DECODING_ERRORS = `${DATA_ERRORS} or feature_not_supported`
/** U+FFFD, or a question mark. The script must not contain that character, which migration tools take for a parameter. */
const REPLACEMENT = `case getdatabaseencoding() when 'UTF8' then convert_from(${bytesSql('\ufffd')}, 'UTF8') else chr(63) end`

/** The variable `bytes` as text, with a replacement character for NUL and for each run of bytes outside ASCII. */
const ASCII_OF_BYTES = String.raw`replace(regexp_replace(replace(encode(bytes, 'escape'), E'\\\\', E'\\134'),
    E'\\\\000|(\\\\[23]..)+', ${REPLACEMENT}, 'g'), E'\\134', E'\\')`

/**
 * The variable `source` without the escapes that jsonb rejects: NUL and surrogates. `JSON.stringify` escapes only
 * unpaired surrogates. An escaped backslash is rewritten first, so that each remaining one starts an escape.
 */
const WITHOUT_REJECTED_ESCAPES = String.raw`regexp_replace(replace(source, E'\\\\', E'\\u005c'),
      E'\\\\u(0000|d[89a-f]..)', ${REPLACEMENT}, 'gi')`

/** How many UTF-16 code units of its id a displaced dead letter keeps, before `~` and a hash of 12 characters. */
const DISPLACED_UNITS_MAX = limits.idempotencyKeyCharactersMax - 13

/** Returns the SQL that creates the functions with which the views decode rows. No input makes them fail. */
export const viewFunctionsSql = (schema: string): string => `
create or replace function ${schema}.decode_text(bytes bytea) returns text language plpgsql stable strict cost 10 as $function$
begin
  return convert_from(bytes, 'UTF8');
exception when ${DECODING_ERRORS} then
  return ${ASCII_OF_BYTES};
end
$function$;

-- What jsonb cannot represent becomes a JSON string.
create or replace function ${schema}.decode_json(bytes bytea) returns jsonb language plpgsql stable strict cost 10 as $function$
declare
  source text;
begin
  begin
    source := convert_from(bytes, 'UTF8');
    return source::jsonb;
  exception when ${DECODING_ERRORS} then
    source := coalesce(source, ${ASCII_OF_BYTES});
  end;
  begin
    return ${WITHOUT_REJECTED_ESCAPES}::jsonb;
  exception when ${DECODING_ERRORS} then
    return to_jsonb(source);
  end;
end
$function$;

-- The id under which the library lists a dead letter whose idempotency key now names a later job.
create or replace function ${schema}.displaced_id(id bytea, version bigint) returns bytea language plpgsql stable strict cost 10 as $function$
declare
  digest constant text := encode(sha256(id || (' ' || version)::bytea), 'hex');
  hash text := '';
  number bigint;
  units int := 0;
begin
  for half in reverse 1 .. 0 loop
    number := ('x' || substr(digest, 1 + 12 * half, 12))::bit(48)::bigint;
    for place in 1 .. 6 loop
      hash := substr('0123456789abcdefghijklmnopqrstuvwxyz', (number % 36)::int + 1, 1) || hash;
      number := number / 36;
    end loop;
  end loop;
  for at in 0 .. length(id) - 1 loop
    number := case when get_byte(id, at) >= 240 then 2 when get_byte(id, at) between 128 and 191 then 0 else 1 end;
    if units + number > ${DISPLACED_UNITS_MAX} then
      -- A cut through a surrogate pair leaves a replacement character.
      id := substr(id, 1, at) || case when units < ${DISPLACED_UNITS_MAX} then ${bytesSql('\ufffd')} else '' end;
      exit;
    end if;
    units := units + number;
  end loop;
  return id || ('~' || hash)::bytea;
end
$function$;

-- The puts of a row of staged. A request is skipped if its absent_key exists.
create or replace function ${schema}.decode_staged(requests jsonb)
returns table (ordinal bigint, absent_key bytea, key bytea, value bytea) language plpgsql stable strict cost 10 rows 1 as $function$
begin
  return query select place, decode(request->'compare'->0->>0, 'base64'), decode(operation->>'key', 'base64'), decode(operation->>'value', 'base64')
    from jsonb_array_elements(requests) with ordinality as each (request, place), jsonb_array_elements(request->'operations') as operation
    where operation->>'kind' = 'put';
exception when ${DECODING_ERRORS} then
  -- The drain will move this row to staged_failure.
  return;
end
$function$;

-- Default privileges may withhold this, and SELECT on a view should be all that its reader needs.
grant execute on function ${schema}.decode_text, ${schema}.decode_json, ${schema}.displaced_id, ${schema}.decode_staged to public;
`
