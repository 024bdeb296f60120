import { ofFormat } from './format.ts'
import { PLAN_SETTINGS } from './plan-settings.ts'
import { HIGH_CHURN_OPTIONS } from './staging.ts'
import { CLOCK_VERSION_SQL } from './timeline.ts'

/**
 * A reset sequence continues from the clock, and at least this far past its highest known value, because open
 * transactions may hold higher ones.
 */
const RESET_MARGIN = 1_000
/** A custom SQLSTATE that rolls back a block to release its lock, and never leaves its function. */
const UNLOCK = 'DU005'

/** The functions that keep ids ascending after an administrator's script has reset every sequence of the database. */
export const sequencesSql = (schema: string): string => `
-- Returns the next value of a sequence, which exceeds a value that it has issued before. That value may be null.
create or replace function ${schema}.next_above(counter regclass, issued bigint) returns bigint language plpgsql as $function$
declare
  taken constant bigint := nextval(counter);
begin
  if issued is null or taken > issued then return taken; end if;
  begin
    -- Two concurrent calls of setval could issue a value twice.
    perform pg_advisory_xact_lock(hashtextextended('dure sequence ' || counter::oid, 0));
    if nextval(counter) <= issued then perform setval(counter, greatest(issued + ${RESET_MARGIN}, ${CLOCK_VERSION_SQL})); end if;
    raise sqlstate '${UNLOCK}';
  exception when sqlstate '${UNLOCK}' then
    return nextval(counter);
  end;
end
$function$;

-- The latest ids of leases, which are fencing tokens. A crash empties the table, but then the tokens jump ahead.
create unlogged table if not exists ${schema}.token (id bigint primary key) with (${HIGH_CHURN_OPTIONS});

create or replace function ${schema}.${ofFormat('grant_lease')}(lease_ttl interval) returns bigint language plpgsql ${PLAN_SETTINGS} as $function$
declare
  granted bigint;
  issued bigint;
begin
  perform ${schema}.enter_timeline();
  issued := (select max(id) from ${schema}.token);
  -- The lower bound skips the released leases that an old snapshot keeps.
  granted := ${schema}.next_above('${schema}.lease_id_seq',
    greatest(issued, (select max(id) from ${schema}.lease where id > coalesce(issued, 0))));
  insert into ${schema}.lease overriding system value values (granted, lease_ttl, clock_timestamp() + lease_ttl);
  insert into ${schema}.token values (granted);
  return granted;
end
$function$;
`
