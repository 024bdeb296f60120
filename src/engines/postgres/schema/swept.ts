import { fragment } from './fragment.ts'
import { HIGH_CHURN_OPTIONS } from './staging.ts'

// An old snapshot keeps removed rows in their indexes, and a scan from the start of an index steps over all of them.
// Expiry and clean-up therefore start at the watermarks in the table `swept`; see DESIGN.md.

/** How often the clean-up runs. */
export const CLEAN_UP_INTERVAL = "interval '1 minute'"

/**
 * The table of the watermarks. Without its row, scans start at the beginning, so it is always safe to empty it. They are
 * not columns of `state`, because adding those would wait for every transaction that has read that table.
 */
export const sweptTableSql = (schema: string): string => `
create unlogged table if not exists ${schema}.swept (
  -- Like that of state, the key ascends.
  step bigint primary key,
  -- No row of entry is due before this time.
  entry_due timestamptz not null,
  -- The time of the last complete clean-up, and the commit up to which it removed the changes.
  cleaned_at timestamptz not null,
  cleaned_commit bigint not null
) with (${HIGH_CHURN_OPTIONS});
-- A dump may have replaced the other tables.
delete from ${schema}.swept;
`

/** A query for the watermarks, which always returns one row. */
export const sweptSql = (schema: string): string =>
  `select coalesce(step, 0) as step, coalesce(entry_due, '-infinity') as entry_due,
    coalesce(cleaned_at, '-infinity') as cleaned_at, coalesce(cleaned_commit, 0) as cleaned_commit
  from (select) as one left join (select * from ${schema}.swept order by step desc limit 1) as latest on true`

/** An SQL condition that is true if the last complete clean-up is so recent that no other is due. */
export const isCleanSql = (cleanedAt: string, now: string): string =>
  `${cleanedAt} > ${now} - ${CLEAN_UP_INTERVAL} and ${cleanedAt} <= ${now}`

/**
 * The time at which a scan for expired leases starts. Leases are written without the lock, so a slow transaction or a
 * clock step can put one below any watermark. The scan therefore overlaps the last clean-up, and covers the whole table
 * as soon as the next one is due.
 */
export const leaseDueFromSql = (
  cleanedAt: string,
  now: string,
  isClean = isCleanSql(cleanedAt, now),
): string => `case when ${isClean} then ${cleanedAt} - ${CLEAN_UP_INTERVAL} else '-infinity' end`

/** Returns the part of `apply_requests` that stores the variable `marks`, if it differs from `first_marks`. */
export const saveSweptSql = (schema: string): string => fragment`
if marks <> first_marks then
  delete from ${schema}.swept where step = marks.step;
  -- If the snapshot hides the row, this fails with 40001, which callers retry.
  insert into ${schema}.swept values (marks.step + 1, marks.entry_due, marks.cleaned_at, marks.cleaned_commit)
    on conflict do nothing;
end if;`
