/**
 * Returns the SQL function that decodes a non-ASCII idempotency key. Such a key is sent as `base64:…`, because the
 * database's encoding may lack its characters. If the encoding can represent the key, it is stored as plain text, for
 * compatibility with other Dure releases; otherwise it stays in base64. `schema` is a quoted identifier.
 */
export const idempotencyNameSql = (schema: string): string => `
create or replace function ${schema}.idempotency_name(encoded text) returns text language plpgsql stable as $function$
begin
  return convert_from(decode(substr(encoded, length('base64:') + 1), 'base64'), 'utf8');
exception when untranslatable_character then
  return encoded;
end
$function$;
`
