import { UNNUMBERED_FORMAT } from '../../../ports/key-value/store-format.ts'

/** With the names of their parameters, because the schema may also hold an application's routines. */
const RETIRED_ROUTINES = [
  'send(client_id, batch_number, requests, wait_ms, up_to, must_record, result)',
  'submit(client_id, batch_number, batch, wait_ms, up_to, must_record)',
  'serve(own, wait_ms, up_to, result, replies)',
  'apply_batches(batches)',
  'apply(client_id, batch_number, requests, must_record)',
  'close_round(joined)',
  'stage(new_requests, fence_request, lock_wait_ms)',
  'request_drain()',
  'wake_worker(queue_prefix, job_key)',
  'pass_hint_on(listener, subscription, hex_keys)',
  'run_pass_hint_on(listener, subscription, hex_keys)',
  'accept_offer(claimed_key, offered, is_last, ahead)',
  'run_accept_offer(claimed_key, offered, is_last, ahead, is_accepted)',
  'plan_key(queue, row_key, moment, verdict, place, job_row, job_key, run_key, run_value, slot_key, state_row, state_key, new_state, sorted)',
  'grant_lease(lease_ttl)',
  'require_commit(seen)',
  'read_ranges(ranges, range_index, key, value, version)',
]

/** An SQL condition that is true if the schema has the routines of `UNNUMBERED_FORMAT`. It reads only the catalog. */
export const hasUnnumberedRoutinesSql = (schema: string): string =>
  `(to_regprocedure('${schema}.commit(uuid, bigint, jsonb)') is not null and to_regprocedure('${schema}.require_format(int)') is null)`

/**
 * Drops what the clients of format 8 write through. The inner routines go too, because a call that is waiting for a lock
 * continues with its old body, and must fail at its next step.
 */
export const retireFormatSql = (schema: string): string => `
-- These objects served the clients of format ${UNNUMBERED_FORMAT}.
do $retire$ declare routine regprocedure; begin
  if ${hasUnnumberedRoutinesSql(schema)} then drop table if exists ${schema}.client; end if;
  for routine in select oid from pg_proc
    where pronamespace = '${schema}'::regnamespace and format('%s(%s)', proname, array_to_string(proargnames, ', ')) in (
      ${RETIRED_ROUTINES.map((routine) => `'${routine}'`).join(',\n      ')})
  loop
    execute format('drop routine %s', routine);
  end loop;
end $retire$;
`
