import { changeMarksSql } from './change-marks.ts'
import { claimSql } from './claim.ts'
import { cleanUpSql, expireSql, notifySql } from './housekeeping.ts'
import { lockFunctionSql } from './lock-function.ts'
import { compareSql, operationsSql } from './operations.ts'
import { PLAN_SETTINGS } from './plan-settings.ts'
import { stagingSql } from './staging.ts'
import { submitFunctionSql } from './submit-function.ts'

/**
 * Returns the SQL that creates the functions which apply commits. `schema` is the schema's name as a quoted identifier,
 * and `name` is that name as a string literal.
 */
export const commitFunctionSql = (schema: string, name: string): string => `
${lockFunctionSql(schema, name)}
${stagingSql(schema)}
-- Applies a batch of requests in order, and returns their responses. The caller holds the lock.
-- Without must_record, a batch that commits nothing is not recorded in its client's row.
create or replace function ${schema}.apply(client_id uuid, batch_number bigint, requests jsonb, must_record boolean default true)
returns jsonb language plpgsql
${PLAN_SETTINGS}
as $function$
#variable_conflict use_column
declare
  at_commit bigint;
  first_commit bigint;
  recorded_batch bigint;
  place int;
  request jsonb;
  parts jsonb;
  part jsonb;
  result jsonb;
  answers jsonb[] := '{}';
  results jsonb;
  changes ${schema}.change[] := '{}';
  found_versions bigint[];
  existed boolean[];
  numbers bigint[];
  has_numbers boolean;
  holds boolean;
  there boolean;
  part_key bytea;
  part_value bytea;
  part_version bigint;
  part_due timestamptz;
  written_at timestamptz;
  lease_id bigint;
  number bigint;
  operation_keys bytea[];
  keyspace_prefix bytea;
  index_prefix bytea;
  tracked bytea[] := '{}';
  untracked bytea[] := '{}';
  now_at timestamptz;
  previous ${schema}.answer;
begin
  select batch, results into recorded_batch, result from ${schema}.client where id = client_id and batch >= batch_number;
  if recorded_batch = batch_number then
    -- The first attempt may have ended before a synchronous replica had it. Only a transaction that writes waits for replicas.
    update ${schema}.client set at = clock_timestamp() where id = client_id;
    return result;
  end if;
  -- A delayed duplicate of an older batch. No caller waits for it.
  if recorded_batch > batch_number and jsonb_array_length(requests) > 0 then
    return null;
  end if;
  if current_setting('transaction_isolation') <> 'read committed' then
    -- Its snapshot may be older than the last commit: then this fails with 40001, which callers retry.
    perform from ${schema}.state for update;
  end if;
  perform ${schema}.enter_timeline();
  select commits into at_commit from ${schema}.state;
  first_commit := at_commit;
  now_at := clock_timestamp();

  ${expireSql(schema)}

  for request_index in 0 .. jsonb_array_length(requests) - 1 loop
    request := requests->request_index;
    if request ? 'end' then
      -- Releases a lease.
      delete from ${schema}.lease where id = (request->>'end')::bigint;
      at_commit := at_commit + 1;
      with gone as (delete from ${schema}.entry where lease = (request->>'end')::bigint returning key)
      insert into ${schema}.change select at_commit, row_number() over (order by key), key, null from gone;
      answers := array_append(answers, '{}');
      continue;
    end if;

    if request ? 'name' then
      if request ? 'decode' then request := request || jsonb_build_object('name', ${schema}.idempotency_name(request->>'name')); end if;
      select * into previous from ${schema}.answer
        where name = request->>'name' order by print = request->>'print' desc, committed desc limit 1;
      if found and previous.print = request->>'print' then
        answers := array_append(answers, previous.result);
        continue;
      end if;
      if exists (select from ${schema}.answer where name = request->>'name' and committed) then
        answers := array_append(answers, '{"error": "reused"}');
        continue;
      end if;
    end if;

    ${compareSql(schema)}

    operation_keys := '{}';
    if not holds then
      result := jsonb_build_object('committed', false, 'found', found_versions);
    elsif request ? 'claim' then
      ${claimSql(schema)}
    else
      -- The whole request fails if one of its leases has ended.
      lease_id := null;
      if request @? '$.operations[*].lease' then
        select min(id) into lease_id from (
          select (operation->>'lease')::bigint as id from jsonb_array_elements(request->'operations') as operation
        ) as wanted where id is not null and not exists (select from ${schema}.lease where lease.id = wanted.id);
      end if;
      if lease_id is not null then
        answers := array_append(answers, jsonb_build_object('error', 'lease', 'lease', lease_id));
        continue;
      end if;
      at_commit := at_commit + 1;
      ${operationsSql(schema)}
    end if;
    ${changeMarksSql(schema)}
    if request ? 'name' then
      insert into ${schema}.answer values (
        request->>'name', request->>'print', holds, result, clock_timestamp() + interval '1 day'
      );
    end if;
    answers := array_append(answers, result);
  end loop;
  results := to_jsonb(answers);
  if cardinality(changes) > 0 then insert into ${schema}.change select * from unnest(changes); end if;

  ${cleanUpSql(schema)}

  if at_commit > first_commit then
    update ${schema}.state set commits = at_commit;
    ${notifySql(schema)}
  end if;
  -- Staged requests, and those in an application's transaction, have no client and are never resent.
  if client_id is not null and jsonb_array_length(requests) > 0 and (must_record or at_commit > first_commit) then
    insert into ${schema}.client values (client_id, batch_number, results, now_at)
      on conflict (id) do update set batch = excluded.batch, results = excluded.results, at = excluded.at;
  end if;
  return results;
end
$function$;
${submitFunctionSql(schema, name)}`
