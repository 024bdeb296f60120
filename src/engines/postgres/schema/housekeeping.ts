// Fragments of the commit function. They run under its lock and use its variables `first_commit`, `at_commit`, `now_at` and `number`.

/** Removes expired leases and entries, as a commit of its own. */
export const expireSql = (schema: string): string => `
  -- What is due goes first, so that nothing is compared with what should be gone.
  if exists (select from ${schema}.lease where due <= now_at) or exists (select from ${schema}.entry where due <= now_at) then
    at_commit := at_commit + 1;
    with ended as (delete from ${schema}.lease where due <= now_at returning id),
    gone as (
      delete from ${schema}.entry where key = any(array(
        select key from ${schema}.entry where due <= now_at
        union all select key from ${schema}.entry where lease = any(array(select id from ended))
      )) returning key
    )
    insert into ${schema}.change
      select at_commit, row_number() over (order by key), key, null from gone;
  end if;`

/** Removes old changes, idempotency records and client rows. */
export const cleanUpSql = (schema: string): string => `
  if not exists (select from ${schema}.moment where at > now_at - interval '1 minute') then
    insert into ${schema}.moment values (at_commit, now_at);
    select max(commit) into number from ${schema}.moment where at < now_at - interval '10 minutes';
    if number is not null then
      delete from ${schema}.change where commit <= number;
      delete from ${schema}.moment where commit < number;
      update ${schema}.state set compacted = number;
    end if;
    delete from ${schema}.answer where due < now_at;
    delete from ${schema}.client where at < now_at - interval '1 day';
  end if;`

/** Wakes watches. Runs after the changes of the commits after `first_commit` have been inserted. */
export const notifySql = (_schema: string, name: string): string => `perform pg_notify('dure', ${name});`
