import type { Pool } from 'pg'
import type { GroupAliases } from '../../../shards/mergeable.ts'
import { refuseShadowed } from '../../../shards/shadowed-aliases.ts'

/** Queries the column names of the tables, views and functions whose names are in `$1`. */
const COLUMNS = `
select attname::text as name from pg_attribute join pg_class c on c.oid = attrelid where relname = any($1::name[])
union all select unnest(proargnames) from pg_proc where proname = any($1::name[])`

/**
 * Rejects `group by x` if `x` is both a select-list alias and a table column. PostgreSQL groups by the table column,
 * which the result does not contain, so merging the shards' results would wrongly combine distinct groups.
 */
export async function refuseShadowedColumns(pool: Pool, grouped: GroupAliases): Promise<void> {
  const { rows } = await pool.query<{ name: string }>(COLUMNS, [grouped.sources])
  refuseShadowed(
    grouped,
    rows.map(({ name }) => name),
  )
}
