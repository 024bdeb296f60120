import type { Pool } from 'pg'
import type { GroupAliases } from '../../../shards/mergeable.ts'
import { refuseShadowed } from '../../../shards/shadowed-aliases.ts'

/** Queries the column names of the tables, views and functions whose names are in `$1`. */
const COLUMNS = `
select attname::text as name from pg_attribute join pg_class c on c.oid = attrelid where relname = any($1::name[])
union all select unnest(proargnames) from pg_proc where proname = any($1::name[])`

/**
 * Rejects a `group by` on an alias that has the same name as an input column, because PostgreSQL would group by that
 * column. The result then lacks the column that distinguishes its groups, and merging the shards' results would
 * collapse them.
 */
export async function refuseShadowedColumns(pool: Pool, grouped: GroupAliases): Promise<void> {
  const { rows } = await pool.query<{ name: string }>(COLUMNS, [grouped.sources])
  refuseShadowed(
    grouped,
    rows.map(({ name }) => name),
  )
}
