import type { Pool } from 'pg'
import type { GroupAliases } from '../../../shards/mergeable.ts'
import { refuseShadowed } from '../../../shards/shadowed-aliases.ts'

/** The columns of the tables, views and functions with these names. */
const COLUMNS = `
select attname::text as name from pg_attribute join pg_class c on c.oid = attrelid where relname = any($1::name[])
union all select unnest(proargnames) from pg_proc where proname = any($1::name[])`

/**
 * In `group by`, PostgreSQL prefers an input column to an alias of the same name. The result then lacks the column that
 * distinguishes its groups, and the merge would collapse them.
 */
export async function refuseShadowedColumns(pool: Pool, grouped: GroupAliases): Promise<void> {
  const { rows } = await pool.query<{ name: string }>(COLUMNS, [grouped.sources])
  refuseShadowed(
    grouped,
    rows.map(({ name }) => name),
  )
}
