import { movedRowsSql } from './claim.ts'
import { FORBID_PREPARE_SQL, lockKeySql } from './lock-function.ts'
import { PLAN_SETTINGS } from './plan-settings.ts'
import { requestDrainSql } from './staging.ts'

/**
 * Returns the SQL that creates the functions which clients call to commit. The schema's name is passed twice: as a
 * quoted identifier (`schema`) and as a string literal (`name`).
 */
export const submitFunctionSql = (schema: string, name: string): string => `
-- Takes the lock, drains the staged rows, and applies a batch. The result has one of these fields:
--   holder   The lock was not acquired within wait_ms. Nothing was written.
--   backlog  Part of a long backlog was drained, and the batch was not applied. Call again with this value as up_to.
--   answers  The batch was applied.
-- client_id is null inside an application's transaction.
create or replace function ${schema}.submit(
  client_id uuid, batch_number bigint, batch jsonb, wait_ms int, up_to bigint, must_record boolean default true)
returns jsonb language plpgsql
${PLAN_SETTINGS}
as $function$
declare
  holder constant text := ${schema}.acquire_lock(wait_ms);
  result jsonb := '{}';
  answers jsonb;
begin
  if holder is not null then return jsonb_build_object('holder', holder); end if;
  if client_id is null then ${FORBID_PREPARE_SQL} end if;
  -- Rows that are staged later need not precede the batch. Waiting for them too could starve it.
  if up_to is null then select max(id) into up_to from ${schema}.staged; end if;
  if up_to is not null then
    if ${schema}.drain(up_to) then result := jsonb_build_object('backlog', up_to); end if;
    result := result || jsonb_build_object('failures', array(
      select format('row %s: %s', id, error) from ${schema}.staged_failure where id <= up_to and at = now()));
  end if;
  if not result ? 'backlog' then
    result := result || jsonb_build_object('answers',
      case when up_to is not null and batch = '[]' then '[]' else ${schema}.apply(client_id, batch_number, batch, must_record) end);
    ${movedRowsSql(schema)}
  end if;
  -- Expiry may have removed the drain request of a row that remains.
  if exists (select from ${schema}.staged where id > 0) then ${requestDrainSql(schema)} end if;
  return result;
end
$function$;

-- Clients of earlier releases call this function.
create or replace function ${schema}.commit(client_id uuid, batch_number bigint, requests jsonb)
returns jsonb language plpgsql as $function$
declare
  result jsonb;
begin
  perform pg_advisory_xact_lock(${lockKeySql(name)});
  loop
    result := ${schema}.submit(client_id, batch_number, requests, 0, (result->>'backlog')::bigint);
    exit when result ? 'answers';
  end loop;
  return nullif(result->'answers', 'null');
end
$function$;
`
