// The commit that adds a job also claims it for an idle worker; see "Offers" in DESIGN.md.

import { bytesSql } from './change-marks.ts'
import { ASYNCHRONOUS_COMMIT } from './clients.ts'
import { fragment } from './fragment.ts'
import { ENTER_READ_COMMITTED_SQL, isStaleSnapshotPossibleSql } from './lock-function.ts'
import { hintedRowSql, MAY_NOTIFY_SQL, OFFER_NOTIFICATION, OFFERED_HINT } from './notifications.ts'
import { controlPrefixSql, JOB_BYTES_MAX } from './plan-keys.ts'
import { PLAN_SETTINGS } from './plan-settings.ts'
import { HIGH_CHURN_OPTIONS } from './staging.ts'
import { indexSql } from './tables.ts'

/** How long a worker has to accept a job. After that, the next commit or expiry poll revokes the offer. */
export const OFFER_MS = 100
/** While jobs are offered, the watermark of expiry is at most this old, because lookups of offers start there too. */
const WATERMARK_INTERVAL = "interval '1 second'"
const NEWLINE = bytesSql('\n')

/** The start of a channel's name that identifies its listening session: `dure_` and 32 hex digits. */
const SESSION_NAME_LENGTH = 37

/**
 * The key of an advisory lock that a client's listening session shares for as long as it lasts. Stores that listen on one
 * session have the same key, because a lock for each store and process would fill the server's lock table.
 */
export const listenerLockSql = (channel: string): string =>
  `hashtextextended(left(${channel}, ${SESSION_NAME_LENGTH}), 0)`

/** A subquery for the latest permit of the row `subscriber`, which has the columns `channel` and `id`. */
export const latestPermitSql = (schema: string, subscriber: string): string =>
  `(select ctid, * from ${schema}.permit where channel = ${subscriber}.channel and subscription = ${subscriber}.id order by number desc limit 1)`

export const offersSql = (schema: string): string => fragment`
-- While its label is not null, the latest permit of a subscription lets commits claim jobs for that worker. These are not columns
-- of watcher, because adding those would wait for every transaction that has called add_job.
create unlogged table if not exists ${schema}.permit (
  channel text,
  subscription bigint,
  -- Like that of state, the key ascends.
  number bigint,
  label bytea,
  fence_key bytea not null,
  fence_version bigint not null,
  -- The version of the queue's per-key limits, if the worker knows that they allow one job at a time and have no rate limit.
  limits_version bigint,
  primary key (channel, subscription, number)
) with (${HIGH_CHURN_OPTIONS});

-- The claims that their worker has not accepted yet, and which may therefore be undone. A queue has at most one.
create unlogged table if not exists ${schema}.offer (
  version bigint primary key,
  queue bytea not null,
  run_key bytea not null,
  -- The hash of the job's key, if it has one.
  hash bytea,
  channel text not null,
  subscription bigint not null,
  permit bigint not null,
  lease bigint not null,
  due timestamptz not null
) with (${HIGH_CHURN_OPTIONS});
${indexSql(schema, 'offer_due', 'offer (due)')}

${offerJobSql(schema)}
${acceptOfferSql(schema)}

-- Moves the jobs of these offers back, closes their permits, and returns the number of the latest commit. The caller holds the lock.
create or replace function ${schema}.revoke_offers(versions bigint[], at_commit bigint) returns bigint language plpgsql as $function$
declare
  revoked ${schema}.offer;
  job bytea;
  place bytea;
  keys bytea[];
  contents bytea[];
  ignored int;
begin
  if versions = '{}' then return at_commit; end if;
  -- This waits for a concurrent acceptance, and then skips its offer.
  for revoked in delete from ${schema}.offer where version = any(versions) returning * loop
    update ${schema}.permit set label = null where channel = revoked.channel and subscription = revoked.subscription and number = revoked.permit;
    select substring(value from position(${NEWLINE} in value) + 1) into job from ${schema}.entry where key = revoked.run_key and version = revoked.version;
    continue when not found;
    at_commit := at_commit + 1;
    place := substring(revoked.run_key from length(revoked.queue) + 5);
    if revoked.hash is null then
      keys := array[revoked.run_key, revoked.queue || ${bytesSql('job\0')} || place];
      contents := array[null, job];
    else
      -- As in unclaim of job-moves.ts, the job keeps its key's slot, and so stays ahead of the jobs that were added since.
      keys := array[revoked.run_key, revoked.queue || ${bytesSql('group\0')} || revoked.hash || ${bytesSql('\0c\0')} || place,
        revoked.queue || ${bytesSql('new\0')} || revoked.hash];
      contents := array[null, job, ''];
    end if;
    with ${writeChangesSql(schema)} select 0 into ignored;
  end loop;
  return at_commit;
end
$function$;
`

const offerJobSql = (schema: string): string => fragment`
-- new_key is the row of a job, or the notice of a job key. This picks a subscriber of the queue at random. If that has a permit, it claims
-- the job for it as the commit at_commit, and returns true.
-- The caller holds the lock, provides the planner settings, and knows that the queue has no other offer, and that it may notify.
create or replace function ${schema}.offer_job(queue bytea, new_key bytea, at_commit bigint)
returns boolean language plpgsql as $function$
declare
  now_at constant timestamptz := clock_timestamp();
  taker record;
  hash bytea;
  run_key bytea;
  job bytea;
  -- The changes of the commit, which end with the run row. A null value is a deletion.
  keys bytea[] := array[new_key];
  contents bytea[] := '{null}';
  head bytea;
  due_digits text;
  ignored text;
begin
  select granted.*, standby, standby_id, session.lease, added.value into taker
    from (
      select channel, id, lead(channel) over shuffled as standby, lead(id) over shuffled as standby_id from ${schema}.watcher
      where prefix = queue and due > now_at and id < 0 and not pg_try_advisory_xact_lock(${listenerLockSql('channel')})
      window shuffled as (order by random()) limit 1
    ) as chosen, lateral ${latestPermitSql(schema, 'chosen')} as granted,
    lateral (select lease from ${schema}.entry where key = fence_key and version = fence_version and granted.label is not null offset 0) as session,
    lateral (select value from ${schema}.entry where key = new_key and length(value) <= ${JOB_BYTES_MAX} and session.lease is not null offset 0) as added
    where not exists (select from ${schema}.entry where key = ${controlPrefixSql('queue')} || ${bytesSql('halt\0')});
  if not found then return false; end if;

  if substring(new_key from length(queue) + 1 for 3) = 'job' then
    run_key := overlay(new_key placing 'run' from length(queue) + 1);
    job := taker.value;
  else
    ${planOnlyJobSql(schema)}
  end if;

  -- Only a job that was added without a delay is due by every clock. A worker must check one with these fields before it starts it.
  head := substring(job for position(${NEWLINE} in job));
  due_digits := encode(substring(run_key from length(queue) + 8 for 12), 'escape');
  if length(due_digits) <> 12 or btrim(due_digits, '0123456789abcdef') <> '' then return false; end if;
  if position((',"addedAt":' || ('x0000' || due_digits)::bit(64)::bigint || ',"begun":0')::bytea in head) = 0
    or position('"expiresAt":' in head) + position('"debounce":' in head) + position('"by":{' in head) > 0
  then
    return false;
  end if;

  keys := array_append(keys, run_key);
  -- A label has the time of its claim.
  contents := array_append(contents,
    overlay(taker.label placing lpad(to_hex((1000 * date_part('epoch', now_at))::bigint), 12, '0')::bytea from position('@' in taker.label) + 1) || job);
  with ${writeChangesSql(schema)}, offered as (
    insert into ${schema}.offer
      values (at_commit, queue, run_key, hash, taker.channel, taker.subscription, taker.number, taker.lease, now_at + interval '${OFFER_MS} milliseconds')
  )
  -- The watches of the new row are being notified already.
  select count(pg_notify(channel, id::text)) into ignored from ${schema}.watcher
    where prefix = any(array['', ${bytesSql('+queue\0')}, queue]) and due > now_at and id > 0
      and exists (select from unnest(keys[2:]) as key where from_key <= key and (key < to_key) is not false);
  ignored := pg_notify(taker.channel, concat_ws(' ', '${OFFER_NOTIFICATION}', taker.number, at_commit));
  if taker.standby is not null then
    ignored := pg_notify(taker.standby, concat_ws(' ', taker.standby_id, '${OFFERED_HINT}',
      ${hintedRowSql({ prefix: 'queue', key: 'new_key', version: 'at_commit' })}));
  end if;
  return true;
end
$function$;`

/** Offers only the one job of an idle key, so there is no order to check. */
const planOnlyJobSql = (schema: string): string => `
declare
  plan record;
begin
  if not exists (select from ${schema}.entry where key = queue || ${bytesSql('limits\0')} and version = taker.limits_version) then return false; end if;
  -- The delay of the job is checked below.
  select * into plan from ${schema}.plan_keys(queue, array[new_key], 'ffffffffffffffff');
  if plan.verdict is distinct from 'only' then return false; end if;
  hash := substring(new_key from length(queue) + 5);
  run_key := plan.run_key;
  job := plan.run_value;
  keys := keys || array[plan.job_key, plan.slot_key, plan.state_key];
  contents := contents || array[null, '', plan.new_state];
end;`

/** Common table expressions that write the changes in the variables `keys` and `contents` as the commit `at_commit`. */
const writeChangesSql = (schema: string): string => `
changed as (
  insert into ${schema}.change select at_commit, generate_series(1, cardinality(keys)), unnest(keys), unnest(contents) returning key, value
), deleted as (
  delete from ${schema}.entry where key = any(array(select key from changed where value is null))
), written as (
  insert into ${schema}.entry select key, value, at_commit from changed where value is not null
    on conflict (key) do update set value = excluded.value, version = excluded.version, due = null, lease = null
)`

const ACCEPT_PARAMETERS =
  'listener text, own_permit bigint, own_label bytea, offered bigint, is_last boolean, ahead_versions bigint[], ahead_starts bytea[]'

const acceptOfferSql = (schema: string): string => `
-- Returns the run row that the commit offered has claimed under the caller's permit, without its label, or else nulls. It refuses
-- while one of the hinted rows ahead exists. It needs neither the lock nor a flush, because the claim is durable: a crash that
-- loses the offer leaves an ordinary claim. It may be repeated, without rows ahead.
create or replace function ${schema}.accept_offer(${ACCEPT_PARAMETERS},
  out claimed_key bytea, out job bytea)
language plpgsql ${PLAN_SETTINGS} as $function$
declare
  ignored constant text := ${ASYNCHRONOUS_COMMIT};
  accepted ${schema}.offer;
begin
  if ahead_versions <> '{}' then
    if exists (select from ${schema}.find_hinted(ahead_versions, ahead_starts)) then return; end if;
  end if;
  -- This waits for a concurrent revocation, which the last statement then sees. The version may be forged, so both check the owner.
  delete from ${schema}.offer where version = offered and channel = listener and permit = own_permit returning * into accepted;
  if found and is_last then
    -- Whoever has locked the permit is closing it, and may wait for the offer next.
    update ${schema}.permit set label = null where ctid = (
      select ctid from ${schema}.permit where channel = accepted.channel and subscription = accepted.subscription and number = accepted.permit
      for update skip locked);
  end if;
  select key, substring(value from position(${NEWLINE} in value) + 1) into claimed_key, job from ${schema}.entry
    where key = (select key from ${schema}.change where commit = offered order by ordinal desc limit 1) and version = offered
      and position(substring(own_label for position('@' in own_label)) in value) = 1;
end
$function$;

create or replace procedure ${schema}.run_accept_offer(${ACCEPT_PARAMETERS},
  inout hexkey text, inout hexvalue text)
language plpgsql as $procedure$
declare
  accepted record;
begin
  ${ENTER_READ_COMMITTED_SQL}
  accepted := ${schema}.accept_offer(listener, own_permit, own_label, offered, is_last, ahead_versions, ahead_starts);
  hexkey := encode(accepted.claimed_key, 'hex');
  hexvalue := encode(accepted.job, 'hex');
end
$procedure$;`

// The parts of `apply_requests`. They share its variable `offered_queues`: the queues that had an offer when the batch began.

const revokeSql = (schema: string, condition: string): string => fragment`
at_commit := ${schema}.revoke_offers(array(select version from ${schema}.offer where due >= marks.entry_due
  and (${condition})), at_commit);`

/** Precedes expiry, which moves the watermark, and after which recovery would charge the offered jobs an attempt. */
export const revokeOverdueSql = (schema: string): string => fragment`
offered_queues := array(select queue from ${schema}.offer where due >= marks.entry_due);
if offered_queues <> '{}' then
  ${revokeSql(schema, `due <= now_at or not exists (select from ${schema}.lease where id = offer.lease and lease.due > now_at)`)}
end if;`

/**
 * No claim overtakes an offered job that its worker may still decline, and no lease is released before its offers. A commit
 * that compares the offered claim, such as a cancellation, fails, so that its client does not take the job for a running one.
 */
export const revokeBeforeRequestSql = (schema: string): string => fragment`
if offered_queues <> '{}' then
  if request->'compare' <> '[]' or jsonb_exists_any(request, '{claim, end, expected, revoke}') then
    ${revokeSql(schema, IS_AFFECTED_BY_REQUEST)}
  end if;
end if;`

const IS_AFFECTED_BY_REQUEST = `lease = (request->>'end')::bigint
    or position(queue in decode(coalesce(request->>'revoke', request#>>'{claim, 0, sources, 0, from}'), 'base64')) = 1
    or request->'compare' @> to_jsonb(array[array[version]]) or version = any((request->>'expected')::bigint[])`

/** Applies a request that grants a permit, or withdraws it. Both may be repeated. */
export const permitRequestSql = (schema: string): string => fragment`
declare
  owner constant text := request->>'channel';
  owner_subscription constant bigint := request->'subscription';
  wanted constant bigint := request->'permit';
begin
  if request->'label' is not null then
    with replaced as (
      delete from ${schema}.permit where channel = owner and subscription = owner_subscription and number = (request->'replaces')::bigint
    )
    insert into ${schema}.permit values (owner, owner_subscription, wanted, decode(request->>'label', 'base64'),
      decode(request->'fence'->>0, 'base64'), (request->'fence'->1)::bigint, (request->'limitsVersion')::bigint) on conflict do nothing;
    result := '{}';
  else
    if offered_queues <> '{}' then
      ${revokeSql(schema, 'channel = owner and permit = wanted')}
    end if;
    update ${schema}.permit set label = null where channel = owner and subscription = owner_subscription and number = wanted;
    -- Without the permit, its offer may be lost too.
    result := jsonb_build_object('isLost', not found);
  end if;
end;`

/**
 * Offers the row `key` of the queue `queue`, which is the only one that the batch has put there, and sets `isOffered`.
 * A stale snapshot may show a permit that has been closed. A job whose offer the batch has revoked is not offered again.
 */
export const offerNewRowSql = (
  schema: string,
  { queue, key, isOffered }: Readonly<Record<'queue' | 'key' | 'isOffered', string>>,
): string => fragment`
if substring(${key} from length(${queue}) + 1 for 4) in (${bytesSql('job\0')}, ${bytesSql('new\0')})
  and ${queue} <> all(offered_queues) and not ${isStaleSnapshotPossibleSql} and ${MAY_NOTIFY_SQL}
then
  ${isOffered} := ${schema}.offer_job(${queue}, ${key}, at_commit + 1);
end if;
if ${isOffered} then
  at_commit := at_commit + 1;
  if marks.entry_due < now_at - ${WATERMARK_INTERVAL} then
    marks.entry_due := least(now_at, (select min(due) from ${schema}.entry where due between marks.entry_due and now_at));
  end if;
  -- If the clock has gone back, the offer may be due before the watermark.
  marks.entry_due := least(marks.entry_due, clock_timestamp());
end if;`
