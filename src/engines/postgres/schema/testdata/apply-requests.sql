-- Applies requests in order, and returns their responses. The caller holds the lock.
create or replace function dure.apply_requests(requests jsonb) returns jsonb language plpgsql
set enable_seqscan = off set enable_bitmapscan = off set jit = off
set max_parallel_workers_per_gather = 0 set plan_cache_mode = force_generic_plan
as $function$
#variable_conflict use_column
declare
  -- The number of the latest commit, now and before this batch.
  at_commit bigint;
  first_commit bigint;
  now_at timestamptz;
  -- The watermarks of expiry and clean-up, now and before this batch.
  marks dure.swept;
  first_marks dure.swept;
  -- Whether the clean-up is known not to be due.
  is_clean boolean;
  offered_queues bytea[];
  -- An assignment evaluates a function directly, whereas PERFORM starts the executor.
  ignored boolean;
  answers jsonb[] := '{}';
begin
  if (current_setting('transaction_isolation') in ('repeatable read', 'serializable')) then
    -- If the snapshot hides a commit, or a confirmation of a compared key, this fails with 40001, which callers retry.
    perform from dure.state order by commits desc limit 1 for update;
    perform dure.is_reserved(decode(compared->>0, 'base64'))
      from jsonb_array_elements(requests) as one, jsonb_array_elements(one->'compare') as compared;
  end if;
  ignored := dure.enter_timeline();
  select commits into at_commit from dure.state order by commits desc limit 1;
  first_commit := at_commit;
  select * into marks from dure.swept order by step desc limit 1;
  if not found then marks := (0, '-infinity', '-infinity', 0); end if;
  first_marks := marks;
  now_at := clock_timestamp();
  is_clean := marks.cleaned_at > now_at - interval '1 minute' and marks.cleaned_at <= now_at;

  offered_queues := array(select queue from dure.offer where due >= marks.entry_due);
  if offered_queues <> '{}' then
    at_commit := dure.revoke_offers(array(select version from dure.offer where due >= marks.entry_due
      and (due <= now_at or not exists (select from dure.lease where id = offer.lease and lease.due > now_at))), at_commit);
  end if;

  -- Expiry comes first, so that requests are not compared with expired rows.
  declare
    lease_due_from constant timestamptz := case when is_clean then marks.cleaned_at - interval '1 minute' else '-infinity' end;
    has_expired_leases boolean;
    has_expired_entries boolean;
    expired_keys bytea[];
    leased_keys bytea[];
    last_ordinal int;
  begin
    select exists (select from dure.lease where due between lease_due_from and now_at),
        exists (select from dure.entry where due between marks.entry_due and now_at)
      into has_expired_leases, has_expired_entries;
    if has_expired_leases or has_expired_entries then
      at_commit := at_commit + 1;
      if has_expired_leases then
        with ended as (delete from dure.lease where due between lease_due_from and now_at returning id)
        select array(select key from dure.entry where lease = any(array(select id from ended))) into leased_keys;
      end if;
      expired_keys := array(
        select key from dure.entry where due between marks.entry_due and now_at order by due limit 5000);
      if cardinality(expired_keys) < 5000 then
        marks.entry_due := now_at;
      else
        select due into marks.entry_due from dure.entry where key = expired_keys[5000];
      end if;
      with gone as (delete from dure.entry where key = any(expired_keys || leased_keys) returning key)
      select array(select key from gone order by key) into expired_keys;
      last_ordinal := dure.add_changes(at_commit, 0, expired_keys, array_fill(null::bytea, array[cardinality(expired_keys)]));
    end if;
  end;

  declare
    -- The changes of small commits, which share one insert into the feed.
    changes dure.change[] := '{}';
    -- The keyspaces that are known to have secondary indexes, and those that are known to have none.
    tracked bytea[] := '{}';
    untracked bytea[] := '{}';
  begin
    for request_index in 0 .. jsonb_array_length(requests) - 1 loop
      declare
        request jsonb := requests->request_index;
        -- The first stage that sets the response ends the request.
        result jsonb;
        -- For the change marks: the keys that the commit has written, whether each existed, and its number of changes.
        operation_keys bytea[] := '{}';
        existed boolean[];
        place int;
      begin
        if offered_queues <> '{}' then
          if request->'compare' <> '[]' or jsonb_exists_any(request, '{claim, end, expected, revoke}') then
            at_commit := dure.revoke_offers(array(select version from dure.offer where due >= marks.entry_due
              and (lease = (request->>'end')::bigint
                  or position(queue in decode(coalesce(request->>'revoke', request#>>'{claim, 0, sources, 0, from}'), 'base64')) = 1
                  or request->'compare' @> to_jsonb(array[array[version]]) or version = any((request->>'expected')::bigint[]))), at_commit);
          end if;
        end if;
        if jsonb_exists_any(request, '{end, name, permit, cancel, uniqueKey}') then
          case
            when request->'end' is not null then
              -- Releases a lease.
              delete from dure.lease where id = (request->>'end')::bigint;
              at_commit := at_commit + 1;
              with gone as (delete from dure.entry where lease = (request->>'end')::bigint returning key)
              insert into dure.change select at_commit, row_number() over (order by key), key, null from gone;
              result := '{}';
            when request->'name' is not null then
              -- A repeated idempotency key gets its earlier response.
              declare
                previous dure.answer;
              begin
                if request->'decode' is not null then request := request || jsonb_build_object('name', dure.idempotency_name(request->>'name')); end if;
                select * into previous from dure.answer
                  where name = request->>'name' order by print = request->>'print' desc, committed desc limit 1;
                if found and previous.print = request->>'print' then
                  result := previous.result;
                elsif found and previous.committed then
                  result := '{"error": "reused"}';
                end if;
              end;
            when request->'permit' is not null then
              declare
                owner constant text := request->>'channel';
                owner_subscription constant bigint := request->'subscription';
                wanted constant bigint := request->'permit';
              begin
                if request->'label' is not null then
                  with replaced as (
                    delete from dure.permit where channel = owner and subscription = owner_subscription and number = (request->'replaces')::bigint
                  )
                  insert into dure.permit values (owner, owner_subscription, wanted, decode(request->>'label', 'base64'),
                    decode(request->'fence'->>0, 'base64'), (request->'fence'->1)::bigint, (request->'limitsVersion')::bigint) on conflict do nothing;
                  result := '{}';
                else
                  if offered_queues <> '{}' then
                    at_commit := dure.revoke_offers(array(select version from dure.offer where due >= marks.entry_due
                      and (channel = owner and permit = wanted)), at_commit);
                  end if;
                  update dure.permit set label = null where channel = owner and subscription = owner_subscription and number = wanted;
                  -- Without the permit, its offer may be lost too.
                  result := jsonb_build_object('isLost', not found);
                end if;
              end;
            when request->'cancel' is not null then
              result := dure.cancel_jobs(request->'cancel', at_commit + 1, now_at);
              at_commit := greatest(at_commit, (result->'version')::bigint);
              -- If the clock has gone back, the outcomes may be due before the watermark.
              marks.entry_due := least(marks.entry_due, now_at);
            when request->'uniqueKey' is not null then
              request := coalesce(dure.free_stale_key(request->'uniqueKey'), dure.remember_add(request->'uniqueKey'));
              if request is null then result := '{}'; end if;
          end case;
        end if;

        if result is null then
          if request->'bytes' is not null then
            declare
              bytes constant bytea := decode(request->>'bytes', 'base64');
              starts constant int[] := (request->>'starts')::int[];
              packed_sizes constant int[] := (request->>'sizes')::int[];
              -- How many rows each commit has, if the request has several; see write/packed-batch.ts.
              rows_each constant int := coalesce((request->'rowsEach')::int, cardinality(starts));
              first_version constant bigint := at_commit + 1;
              written_at constant timestamptz := clock_timestamp();
              found_versions bigint[];
              holds boolean;
              row_keys bytea[];
              old_rows tid[];
              present text;
            begin
              select array_agg(wanted.key), array_agg(coalesce(version, 0)), array_agg(address) filter (where address is not null and size <> -2),
                  bool_and(expected in (-1, coalesce(version, 0))), string_agg(case when address is null then '0' else '1' end, '')
                into row_keys, found_versions, old_rows, holds, present
                from (select substring(bytes from unnest(starts) for unnest((request->>'keySizes')::int[])) as key, unnest(packed_sizes) as size,
                  unnest((request->>'expected')::bigint[]) as expected offset 0) as wanted
                left join lateral (select ctid as address, version from dure.entry where key = wanted.key offset 0) as stored on true;
              if holds then
                at_commit := at_commit + cardinality(starts) / rows_each;
                -- If the clock has gone back, the new rows may be due before the watermark.
                marks.entry_due := least(marks.entry_due, written_at);
                if old_rows is not null then delete from dure.entry where ctid = any(old_rows); end if;
                insert into dure.entry
                  select key, substring(bytes from start + length(key) for size), first_version + nth / rows_each,
                    written_at + nullif(ttl_ms, 0) * interval '1 millisecond'
                  from (select unnest(row_keys) as key, unnest(starts) as start, unnest(packed_sizes) as size,
                    unnest((request->>'ttls')::float8[]) as ttl_ms, generate_series(0, cardinality(starts) - 1) as nth) as put
                  where size >= 0;
                if rows_each >= 16 and at_commit = first_version then
                  select dure.add_changes(at_commit, 0, array_agg(key), array_agg(case when size >= 0 then substring(bytes from start + length(key) for size) end)) into place from (select unnest(row_keys) as key, unnest(starts) as start, unnest(packed_sizes) as size, unnest(found_versions) as version) as changed
                  where (size >= 0 or size = -1 and version > 0) and substr(key, 1, 11) <> 'dure-blobs-'::bytea;
                else
                  insert into dure.change
                    select first_version + (row_number() over () - 1) / rows_each, (row_number() over () - 1) % rows_each + 1, key, case when size >= 0 then substring(bytes from start + length(key) for size) end
                    from (select unnest(row_keys) as key, unnest(starts) as start, unnest(packed_sizes) as size, unnest(found_versions) as version) as changed
                    where (size >= 0 or size = -1 and version > 0) and substr(key, 1, 11) <> 'dure-blobs-'::bytea;
                  get diagnostics place = row_count;
                end if;
                result := jsonb_build_object('committed', true, 'version', at_commit, 'firstVersion', first_version, 'present', present);
                if request->'isUnindexed' is null then
                  operation_keys := row_keys[:(request->'count')::int];
                  existed := string_to_array(present, null)::boolean[];
                end if;
              else
                result := jsonb_build_object('committed', false, 'found', found_versions);
              end if;
            end;
          else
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
              elsif jsonb_array_length(parts) >= 3 then
                select array_agg(version), bool_and(version = expected) into found_versions, holds from (
                  select (comparison->1)::bigint as expected,
                    coalesce((select version from dure.entry where key = decode(comparison->>0, 'base64')), 0) as version
                  from jsonb_array_elements(parts) as comparison offset 0
                ) as compared;
              else
                for i in 0 .. jsonb_array_length(parts) - 1 loop
                  part_key := decode(parts->i->>0, 'base64');
                  select version into part_version from dure.entry where key = part_key;
                  part_version := coalesce(part_version, 0);
                  found_versions := array_append(found_versions, part_version);
                  holds := holds and part_version = (parts->i->1)::bigint;
                end loop;
              end if;
              if holds and request->'written' is not null then
                holds := exists (select from dure.entry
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
                      select key, version from dure.entry
                        where key >= decode(part->>0, 'base64') and key < coalesce(
                          decode(part->>1, 'base64'), (select key || decode('00', 'hex') from dure.entry order by entry.key desc limit 1))
                        limit jsonb_array_length(part->2) + 1
                    ) as present;
                end loop;
              end if;
              if not holds then result := jsonb_build_object('committed', false, 'found', found_versions); end if;
            end;
          end if;

          if result is null and request->'claim' is not null then
            declare
              label constant bytea := decode(request->>'label', 'base64');
              marker constant bytea := decode(request->>'marker', 'base64');
              selection jsonb;
              part jsonb;
              rows_max int;
              candidate record;
              selected_count int;
              counts int[] := '{}';
              has_more boolean[] := '{}';
              size_bytes int := 0;
              old_rows tid[] := '{}';
              old_keys bytea[] := '{}';
              new_keys bytea[] := '{}';
              new_values bytea[] := '{}';
              low bytea;
              high bytea;
              written_keys bytea[];
              target bytea;
              suffix_at int;
              key_bytes_max int;
              is_reserved boolean := true;
              served jsonb;
            begin
              for i in 0 .. jsonb_array_length(request->'claim') - 1 loop
                selection := request->'claim'->i;
                rows_max := selection->'limit';
                selected_count := 0;
                for j in 0 .. jsonb_array_length(selection->'sources') - 1 loop
                  exit when selected_count = rows_max or size_bytes >= 524288;
                  part := selection->'sources'->j;
                  low := decode(part->>'from', 'base64');
                  high := coalesce(decode(part->>'to', 'base64'), decode(repeat('ff', 1025), 'hex'));
                  target := decode(part->>'into', 'base64');
                  suffix_at := (part->'prefixBytes')::int + 1;
                  key_bytes_max := (part->'keyBytesMax')::int;
                  is_reserved := is_reserved and case when suffix_at > 1 and target <> '' then get_byte(low, 0) = 43 and get_byte(target, 0) = 43 else false end;
                  written_keys := null;
                  if part->'emptyAt' is not null then
                    if (part->'emptyAt')::bigint between greatest(
                        at_commit - 1000, (select compacted from (select * from dure.state order by commits desc limit 1) as state), (select max(until) from dure.timeline)
                      ) and at_commit
                    then
                      with recent as materialized (
                        (select commit, ordinal, key, value is null as is_deleted
                          from (
                            select commit, nth as ordinal, coalesce(block_key, key) as key, coalesce(content, value) as value from (
                              select commit, key, value, generate_series(ordinal - coalesce(cardinality(keys), 1) + 1, ordinal) as nth,
                                unnest(keys) as block_key, unnest(contents) as content
                              from (select * from dure.change where commit > (part->'emptyAt')::bigint) as stored
                            ) as unpacked
                          ) as change limit 1000)
                        -- The changes of earlier requests of this batch may not be in the table yet.
                        union all select commit, ordinal, key, value is null from unnest(changes)
                      )
                      select array(
                        select key from (
                          select distinct on (key) key, is_deleted from recent where key >= low and key < high
                          order by key, commit desc, ordinal desc
                        ) as latest where not is_deleted order by key
                      ) into written_keys where (select count(*) from recent) < 1000;
                    end if;
                  end if;
                  for k in 1 .. coalesce(cardinality(written_keys), 1) loop
                    exit when selected_count = rows_max or size_bytes >= 524288;
                    if written_keys is not null then
                      low := written_keys[k];
                      high := low || decode('00', 'hex');
                    end if;
                    for candidate in
                      select ctid as address, key, target || substring(key from suffix_at) as new_key, label || value as value from dure.entry
                      where key >= low and key < high and length(key) <= key_bytes_max and length(value) + length(label) <= 1048576
                        and (marker is null or position(marker in value) = 0
                          or position(decode('0a', 'hex') in substring(value for position(marker in value) + length(marker) - 1)) > 0)
                      order by key limit rows_max - selected_count
                    loop
                      old_rows := array_append(old_rows, candidate.address);
                      old_keys := array_append(old_keys, candidate.key);
                      new_keys := array_append(new_keys, candidate.new_key);
                      new_values := array_append(new_values, candidate.value);
                      selected_count := selected_count + 1;
                      size_bytes := size_bytes + length(candidate.value) - length(label);
                      exit when size_bytes >= 524288;
                    end loop;
                  end loop;
                end loop;
                counts := array_append(counts, selected_count);
                has_more := array_append(has_more, selected_count = rows_max or size_bytes >= 524288);
              end loop;
              result := jsonb_build_object('committed', true, 'version', 0, 'counts', counts, 'hasMore', has_more);
              if cardinality(old_rows) > 0 then
                if request->'keys' is not null then
                  declare
                    queue constant bytea := decode(request->'keys'->>'queue', 'base64');
                    last_key constant bytea := substring(old_keys[cardinality(old_keys)] from length(queue) + 1);
                    room int := request->'keys'->'free';
                    frontier bytea;
                  begin
                    for i in counts[1] + 1 .. cardinality(old_keys) loop
                      if substring(old_keys[i] from length(queue) + 1 for 3) = 'job' then room := room - 1; end if;
                    end loop;
                    -- No key starts ahead of the work that this claim leaves behind. Within a priority, jobs without a key hold back none.
                    if has_more[2] and counts[2] > 0 then
                      frontier := case when substring(last_key for 3) = 'job' then substring(last_key from 5 for 3) || 'g'::bytea else substring(last_key from 6 for 19) end;
                    end if;
                    if (request->'keys'->'free')::int - room < cardinality(old_keys) then
                      -- If the limits have changed, the worker finds out when it serves the keys.
                      if (select version from dure.entry where key = queue || decode('6c696d69747300', 'hex')) = (request->'keys'->'limitsVersion')::bigint then
                        served := dure.start_keys(queue, old_keys, old_rows, (request->'keys'->>'moment')::bytea, room, frontier,
                          524288 - size_bytes, label, at_commit + 1, 0);
                      end if;
                    end if;
                    if position('m' in served->>'outcomes') = 0 then
                      old_rows := '{}';
                    elsif served is not null then
                      select array_agg(address), array_agg(old_key), array_agg(new_key), array_agg(new_value) into old_rows, old_keys, new_keys, new_values
                        from unnest(old_rows, old_keys, new_keys, new_values, string_to_array(served->>'outcomes', null))
                          as selected (address, old_key, new_key, new_value, outcome)
                        where outcome = 'm';
                    end if;
                  end;
                  if served is not null then result := result || jsonb_build_object('served', served); end if;
                end if;
                at_commit := at_commit + 1;
                result := result || jsonb_build_object('version', at_commit);
              end if;
              place := 2 * cardinality(old_rows);
              if place > 0 then
                delete from dure.entry where ctid = any(old_rows);
                if cardinality(old_rows) < 8 then
                  insert into dure.entry select unnest(new_keys), unnest(new_values), at_commit
                    on conflict (key) do update set value = excluded.value, version = excluded.version, due = null, lease = null;
                  -- The changes of a few rows share the statement that ends the batch.
                  for i in 1 .. cardinality(old_rows) loop
                    changes := changes || array[
                      (at_commit, 2 * i - 1, old_keys[i], null, null, null), (at_commit, 2 * i, new_keys[i], new_values[i], null, null)]::dure.change[];
                  end loop;
                else
                  -- For many rows, this costs less than an upsert.
                  delete from dure.entry where key = any(new_keys);
                  insert into dure.entry select unnest(new_keys), unnest(new_values), at_commit;
                  select dure.add_changes(at_commit, 0, array_agg(key), array_agg(value)) into place from (
                    select unnest(array[old_key, new_key]) as key, unnest(array[null, new_value]) as value
                    from (select unnest(old_keys) as old_key, unnest(new_keys) as new_key, unnest(new_values) as new_value) as moved
                  ) as changed;
                end if;
                if not is_reserved then
                  operation_keys := array(select unnest(array[old_key, new_key]) from unnest(old_keys, new_keys) as moved (old_key, new_key));
                end if;
              end if;
            end;
          elsif result is null and jsonb_path_exists(request, '$.operations[*].lease') then
            -- The whole request fails if one of its leases has ended.
            select jsonb_build_object('error', 'lease', 'lease', id) into result from (
              select (operation->>'lease')::bigint as id from jsonb_array_elements(request->'operations') as operation
            ) as wanted where id is not null and not exists (select from dure.lease where lease.id = wanted.id)
            order by id limit 1;
          end if;

          if result is null then
            declare
              parts constant jsonb := request->'operations';
              -- One time for all operations, so that a row and its index entries expire together.
              written_at constant timestamptz := clock_timestamp();
              -- Null unless the commit has an append.
              numbers bigint[];
            begin
              at_commit := at_commit + 1;
              if jsonb_array_length(parts) >= 6 and not jsonb_path_exists(parts, '$[*].count') then
                with operation as materialized (
                  select ordinal, decode(item->>'key', 'base64') as key, decode(item->>'value', 'base64') as value,
                    (item->>'ttl')::float8 as ttl_ms, (item->>'lease')::bigint as lease
                  from jsonb_array_elements(parts) with ordinality as each (item, ordinal)
                ), deleted as (
                  delete from dure.entry where key = any(array(select key from operation where value is null)) returning key
                ), written as (
                  insert into dure.entry
                    select key, value, at_commit, written_at + ttl_ms * interval '1 millisecond', lease
                    from operation where value is not null
                    on conflict (key) do update
                      set value = excluded.value, version = excluded.version, due = excluded.due, lease = excluded.lease returning key, xmax <> 0 as is_update
                ), outcome as materialized (
                  select key, value, key in (select key from deleted union all select key from written where is_update) as was_present
                  from operation
                ), feed as (
                  insert into dure.change
                    select at_commit, row_number() over (), key, value from outcome
                    where (was_present or value is not null) and substr(key, 1, 11) <> 'dure-blobs-'::bytea
                )
                select array_agg(was_present), array_agg(key), count(*) filter (where was_present or value is not null)
                  into existed, operation_keys, place from outcome;
              else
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
                      delete from dure.entry where key = part_key;
                      was_present := found;
                    else
                      is_append := part->>'kind' = 'append';
                      if is_append then
                        insert into dure.sequence values (part_key, (part->>'count')::bigint)
                          on conflict (key) do update set last = sequence.last + excluded.last returning last into number;
                        part_key := part_key || convert_to(lpad(number::text, 16, '0'), 'utf8');
                        if numbers is null then numbers := array_fill(0, array[jsonb_array_length(parts)]); end if;
                        numbers[i + 1] := number;
                      end if;
                      part_due := written_at + (part->>'ttl')::float8 * interval '1 millisecond';
                      lease_id := (part->>'lease')::bigint;
                      -- xmax is set if the row existed, because the update has locked it.
                      insert into dure.entry values (part_key, part_value, at_commit, part_due, lease_id)
                        on conflict (key) do update
                          set value = excluded.value, version = excluded.version, due = excluded.due, lease = excluded.lease returning not is_append and xmax <> 0 into was_present;
                    end if;
                    if was_present or part_value is not null then
                      place := place + 1;
                      changes := array_append(changes, (at_commit, place, part_key, part_value, null, null)::dure.change);
                    end if;
                    existed := array_append(existed, was_present);
                    operation_keys := array_append(operation_keys, part_key);
                  end loop;
                end;
              end if;
              result := jsonb_build_object('committed', true, 'version', at_commit, 'existed', existed);
              if numbers is not null then result := result || jsonb_build_object('numbers', numbers); end if;
              -- If the clock has gone back, the new rows may be due before the watermark.
              marks.entry_due := least(marks.entry_due, written_at);
            end;
          end if;

          -- Internal keys need no marks, but may invalidate the cache.
          if decode('2b', 'hex') > any(operation_keys) or decode('2c', 'hex') <= any(operation_keys) or tracked || untracked <> '{}' then
            declare
              packed_sizes constant int[] := case when operation_keys <> '{}' then (request->>'sizes')::int[] end;
              part_key bytea;
              keyspace_prefix bytea;
              index_prefix bytea;
            begin
              for i in 1 .. cardinality(operation_keys) loop
                part_key := operation_keys[i];
                if get_byte(part_key, 0) = 43 then
                  if substring(part_key from length(part_key) - 4) = decode('0064656673', 'hex') then
                    tracked := '{}';
                    untracked := '{}';
                  end if;
                  continue;
                end if;
                keyspace_prefix := substring(part_key for position(decode('00', 'hex') in part_key));
                continue when keyspace_prefix = any(untracked) or length(keyspace_prefix) < 2;
                index_prefix := decode('2b696e64657800', 'hex') || keyspace_prefix;
                if keyspace_prefix <> all(tracked) then
                  if not exists (select from dure.entry where key = index_prefix || decode('64656673', 'hex')) then
                    untracked := array_append(untracked, keyspace_prefix);
                    continue;
                  end if;
                  tracked := array_append(tracked, keyspace_prefix);
                end if;
                part_key := substring(part_key from length(keyspace_prefix) + 1);
                continue when index_prefix || decode('726f7700', 'hex') || part_key = any(operation_keys);
                continue when coalesce(packed_sizes[i] < 0, request->'operations'->(i - 1)->>'kind' = 'delete') and not existed[i];
                index_prefix := index_prefix || decode('646972747900', 'hex');
                part_key := case when length(index_prefix) + length(part_key) > 1024 then index_prefix else index_prefix || part_key end;
                continue when part_key = any(operation_keys);
                -- Long keys share one mark, which must be written once.
                operation_keys := array_append(operation_keys, part_key);
                insert into dure.entry values (part_key, '', at_commit)
                  on conflict (key) do update set value = excluded.value, version = excluded.version, due = null, lease = null;
                place := place + 1;
                changes := array_append(changes, (at_commit, place, part_key, '', null, null)::dure.change);
              end loop;
            end;
          end if;

          if request->'name' is not null and result->'error' is null then
            insert into dure.answer values (
              request->>'name', request->>'print', (result->'committed')::boolean, result, clock_timestamp() + interval '1 day'
            );
          end if;
        end if;
        answers := array_append(answers, result);
      end;
    end loop;
    if cardinality(changes) > 0 then insert into dure.change select * from unnest(changes) where substr(key, 1, 11) <> 'dure-blobs-'::bytea; end if;
  end;

  if not is_clean then is_clean := exists (select from dure.moment where at > now_at - interval '1 minute'); end if;
  if not is_clean then
    declare
      horizon bigint := (select max(commit) from dure.moment where at < now_at - interval '10 minutes');
      -- A commit removes more changes than it adds, so the clean-up ends under any load.
      rows_max bigint := 5000 + (select coalesce(sum(1 + coalesce(pg_column_size(keys) + pg_column_size(contents), 0) / 2000), 0) from dure.change where commit > first_commit);
      is_hourly constant boolean := not exists (select from dure.moment where at >= date_trunc('hour', now_at));
      removed bigint;
      is_complete boolean := true;
    begin
      if is_hourly then
        -- This finds rows that were written below the watermarks from outside the store.
        marks.entry_due := '-infinity';
        marks.cleaned_at := '-infinity';
        delete from dure.last_batch where ctid = any(array(select ctid from dure.last_batch where at < now_at - interval '1 day' limit rows_max));
        get diagnostics removed = row_count;
        is_complete := is_complete and removed < rows_max;
        delete from dure.token where ctid = any(array(select ctid from dure.token where id < (select max(id) from dure.token) limit rows_max));
        get diagnostics removed = row_count;
        is_complete := is_complete and removed < rows_max;
        -- The batches and replies of clients that died while they waited.
        delete from dure.inbox where ctid = any(array(select ctid from dure.inbox where round < pg_sequence_last_value('dure.round') - 1000 limit rows_max));
        get diagnostics removed = row_count;
        is_complete := is_complete and removed < rows_max;
        delete from dure.reply where ctid = any(array(select ctid from dure.reply where round < pg_sequence_last_value('dure.round') - 1000 limit rows_max));
        get diagnostics removed = row_count;
        is_complete := is_complete and removed < rows_max;
      end if;
      -- Even if nothing expires, the watermark must pass the rows that were replaced before they were due.
      marks.entry_due := least(now_at, (select min(due) from dure.entry where due between marks.entry_due and now_at));
      update dure.state set compacted = horizon where commits = first_commit and compacted < horizon;
      delete from dure.moment where commit < horizon;
      with counted as (
        select address, stored_rows, sum(stored_rows) over (rows unbounded preceding) as total_rows from (
          select ctid as address, 1 + coalesce(pg_column_size(keys) + pg_column_size(contents), 0) / 2000 as stored_rows from dure.change
          where commit > marks.cleaned_commit and commit <= horizon limit rows_max
        ) as outdated
      ), gone as (
        delete from dure.change where ctid = any(array(select address from counted where total_rows - stored_rows < rows_max))
      )
      select coalesce(max(total_rows), 0) into removed from counted;
      is_complete := is_complete and removed < rows_max;
      delete from dure.answer where ctid = any(array(select ctid from dure.answer where due >= marks.cleaned_at and due < now_at limit rows_max));
      get diagnostics removed = row_count;
      is_complete := is_complete and removed < rows_max;
      -- A row can fall below the watermark if its id was taken just as the sequence was reset.
      if exists (select from dure.staged where id <= coalesce((select id from dure.drained order by xid desc limit 1), 0)) then delete from dure.drained; end if;
      -- Only contention opens new rounds. A batch whose leader and sender have died must not wait for the next one.
      perform nextval('dure.round');
      if is_complete then
        insert into dure.moment values (at_commit, now_at);
        marks.cleaned_at := now_at;
        marks.cleaned_commit := coalesce(horizon, marks.cleaned_commit);
      end if;
    end;
  end if;

  if at_commit > first_commit then
    declare
      -- Each key with a zero byte appended, in order. width_bucket then counts the keys that are below a bound.
      after_changed bytea[];
      after_put bytea[];
      put_keys bytea[];
      new_keys bytea[];
      first_prefix bytea;
      prefixes bytea[];
      hinted bytea[] := '{}';
      one dure.watcher;
      has_blocks boolean;
      is_offered boolean;
      sent text;
    begin
      select array_agg(after), array_agg(after) filter (where is_put), array_agg(key) filter (where is_put), bool_or(is_block) into after_changed, after_put, put_keys, has_blocks
        from (select key, key || decode('00', 'hex') as after, value is not null as is_put, keys is not null as is_block from dure.change where commit > first_commit order by key) as changed;
      if has_blocks then
        -- A block is unpacked only if a range is registered under its prefix.
        select array_agg(after), array_agg(after) filter (where is_put), array_agg(key) filter (where is_put) into after_changed, after_put, put_keys from (
          select key, key || decode('00', 'hex') as after, value is not null as is_put from (
            select commit, nth as ordinal, coalesce(block_key, key) as key, coalesce(content, value) as value from (
              select commit, key, value, generate_series(ordinal - coalesce(cardinality(keys), 1) + 1, ordinal) as nth,
                unnest(keys) as block_key, unnest(contents) as content
              from (select * from dure.change where commit > first_commit and (keys is null or exists (
                select from dure.watcher where prefix = any(array['', substring(key for position(decode('00', 'hex') in key)), key]) and due > now_at offset 0))) as stored
            ) as unpacked
          ) as change order by key
        ) as changed;
      end if;
      first_prefix := substring(after_changed[1] for position(decode('00', 'hex') in after_changed[1]) + position(decode('00', 'hex') in substring(after_changed[1] from position(decode('00', 'hex') in after_changed[1]) + 1)));
      prefixes := array['', substring(first_prefix for position(decode('00', 'hex') in first_prefix)), first_prefix];
      -- Most commits stay within one queue, lock or topic.
      if prefixes[2] = first_prefix or position(first_prefix in after_changed[cardinality(after_changed)]) <> 1 then
        prefixes := array(
          select unnest(array['', substring(longest for position(decode('00', 'hex') in longest)), longest]) from (
            select distinct substring(key for position(decode('00', 'hex') in key) + position(decode('00', 'hex') in substring(key from position(decode('00', 'hex') in key) + 1))) as longest
            from (select substring(after for length(after) - 1) as key from unnest(after_changed) as after offset 0) as changed
          ) as grouped);
      end if;
      foreach one in array array(
        select watcher from dure.watcher where prefix = any(prefixes) and due > now_at
          and width_bucket(from_key, after_changed) < coalesce(width_bucket(to_key, after_changed), cardinality(after_changed))
      ) loop
        if one.id > 0 then
          sent := case when pg_notification_queue_usage() < 0.5 then pg_notify(one.channel, one.id::text) end;
        elsif one.from_key <> all(hinted) then
          hinted := hinted || one.from_key;
          new_keys := put_keys[width_bucket(one.from_key, after_put) + 1 : width_bucket(one.to_key, after_put)];
          is_offered := false;
          if cardinality(new_keys) = 1 then
            if substring(new_keys[1] from length(one.prefix) + 1 for 4) in (decode('6a6f6200', 'hex'), decode('6e657700', 'hex'))
              and one.prefix <> all(offered_queues) and not (current_setting('transaction_isolation') in ('repeatable read', 'serializable')) and pg_notification_queue_usage() < 0.5
            then
              is_offered := dure.offer_job(one.prefix, new_keys[1], at_commit + 1);
            end if;
            if is_offered then
              at_commit := at_commit + 1;
              if marks.entry_due < now_at - interval '1 second' then
                marks.entry_due := least(now_at, (select min(due) from dure.entry where due between marks.entry_due and now_at));
              end if;
              -- If the clock has gone back, the offer may be due before the watermark.
              marks.entry_due := least(marks.entry_due, clock_timestamp());
            end if;
          end if;
          if new_keys <> '{}' and not is_offered then sent := dure.send_hints(new_keys); end if;
        end if;
      end loop;
    end;
    update dure.state set commits = at_commit where commits = first_commit;
  end if;
  if marks <> first_marks then
    delete from dure.swept where step = marks.step;
    -- If the snapshot hides the row, this fails with 40001, which callers retry.
    insert into dure.swept values (marks.step + 1, marks.entry_due, marks.cleaned_at, marks.cleaned_commit)
      on conflict do nothing;
  end if;
  return to_jsonb(answers);
end
$function$;
