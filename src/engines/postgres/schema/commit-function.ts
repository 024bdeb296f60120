import { cleanUpSql, expireSql, notifySql } from './housekeeping.ts'
import { lockFunctionSql } from './lock-function.ts'
import { PLAN_SETTINGS } from './plan-settings.ts'
import { stagingSql } from './staging.ts'
import { submitFunctionSql } from './submit-function.ts'

/** The functions that commit. `schema` is a quoted identifier, and `name` is the same as a string literal. */
export const commitFunctionSql = (schema: string, name: string): string => `
${lockFunctionSql(schema, name)}
${stagingSql(schema)}
-- Applies a batch of requests in order, and returns their responses. The caller holds the lock.
create or replace function ${schema}.apply(client_id uuid, batch_number bigint, requests jsonb)
returns jsonb language plpgsql
${PLAN_SETTINGS}
as $function$
#variable_conflict use_column
declare
  at_commit bigint;
  first_commit bigint;
  place int;
  request jsonb;
  part jsonb;
  result jsonb;
  answers jsonb[] := '{}';
  results jsonb;
  changes ${schema}.change[] := '{}';
  found_versions jsonb;
  existed jsonb;
  numbers jsonb;
  has_numbers boolean;
  holds boolean;
  there boolean;
  part_key bytea;
  part_value bytea;
  part_version bigint;
  lease_id bigint;
  number bigint;
  now_at timestamptz;
  previous ${schema}.answer;
begin
  select results into result from ${schema}.client where id = client_id and batch = batch_number;
  if found then
    -- The first attempt may have ended before a synchronous replica had it. Only a transaction that writes waits for replicas.
    update ${schema}.client set at = clock_timestamp() where id = client_id;
    return result;
  end if;
  -- A delayed duplicate of an older batch. No caller waits for it.
  if jsonb_array_length(requests) > 0 and exists (select from ${schema}.client where id = client_id and batch > batch_number) then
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

  for request in select * from jsonb_array_elements(requests) loop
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

    holds := true;
    found_versions := '[]';
    for i in 0 .. jsonb_array_length(request->'compare') - 1 loop
      part := request->'compare'->i;
      select version into part_version from ${schema}.entry where key = decode(part->>0, 'base64');
      part_version := coalesce(part_version, 0);
      found_versions := found_versions || to_jsonb(part_version);
      holds := holds and part_version = (part->>1)::bigint;
    end loop;
    for i in 0 .. jsonb_array_length(request->'ranges') - 1 loop
      part := request->'ranges'->i;
      exit when not holds;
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

    if holds then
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
      place := 0;
      existed := '[]';
      numbers := '[]';
      has_numbers := false;
      for part in select * from jsonb_array_elements(request->'operations') loop
        part_key := decode(part->>'key', 'base64');
        number := 0;
        if part->>'kind' = 'delete' then
          delete from ${schema}.entry where key = part_key;
          there := found;
          if there then
            place := place + 1;
            changes := array_append(changes, (at_commit, place, part_key, null)::${schema}.change);
          end if;
        else
          part_value := decode(part->>'value', 'base64');
          if part->>'kind' = 'append' then
            insert into ${schema}.sequence values (part_key, (part->>'count')::bigint)
              on conflict (key) do update set last = sequence.last + excluded.last returning last into number;
            has_numbers := true;
            part_key := part_key || convert_to(lpad(number::text, 16, '0'), 'utf8');
          end if;
          place := place + 1;
          insert into ${schema}.entry values (
            part_key, part_value, at_commit,
            case when part ? 'ttl' then clock_timestamp() + (part->>'ttl')::float8 * interval '1 millisecond' end,
            (part->>'lease')::bigint
          ) on conflict (key) do update
            set value = excluded.value, version = excluded.version, due = excluded.due, lease = excluded.lease
            -- xmax is set if the row existed, because the update has locked it.
            returning part->>'kind' = 'put' and xmax <> 0 into there;
          changes := array_append(changes, (at_commit, place, part_key, part_value)::${schema}.change);
        end if;
        existed := existed || to_jsonb(there);
        numbers := numbers || to_jsonb(number);
      end loop;
      result := jsonb_build_object('committed', true, 'version', at_commit, 'existed', existed);
      if has_numbers then result := result || jsonb_build_object('numbers', numbers); end if;
    else
      result := jsonb_build_object('committed', false, 'found', found_versions);
    end if;
    if request ? 'name' then
      insert into ${schema}.answer values (
        request->>'name', request->>'print', holds, result, clock_timestamp() + interval '1 day'
      );
    end if;
    answers := array_append(answers, result);
  end loop;
  results := to_jsonb(answers);
  insert into ${schema}.change select * from unnest(changes);

  ${cleanUpSql(schema)}

  if at_commit > first_commit then
    update ${schema}.state set commits = at_commit;
    ${notifySql(schema)}
  end if;
  -- Staged requests, and those in an application's transaction, have no client and are never resent.
  if client_id is not null and jsonb_array_length(requests) > 0 then
    insert into ${schema}.client values (client_id, batch_number, results, now_at)
      on conflict (id) do update set batch = excluded.batch, results = excluded.results, at = excluded.at;
  end if;
  return results;
end
$function$;
${submitFunctionSql(schema, name)}`
