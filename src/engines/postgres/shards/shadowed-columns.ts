import type { Pool } from 'pg'
import { type GroupAliases, refuseMerge } from './mergeable.ts'

/** The columns of the tables, views and functions with these names. */
const COLUMNS = `
select attname::text as name from pg_attribute join pg_class c on c.oid = attrelid where relname = any($1::name[])
union all select unnest(proargnames) from pg_proc where proname = any($1::name[])`

/**
 * In `group by` PostgreSQL prefers a column of the input to an alias of the same name. The result then lacks what tells its groups apart, and the merge
 * would make one of several.
 */
export async function refuseShadowedColumns(pool: Pool, { aliases, sources }: GroupAliases): Promise<void> {
  const { rows } = await pool.query<{ name: string }>(COLUMNS, [sources])
  // A subquery names its columns in the statement itself.
  const written = sources.filter(
    (_, i) => sources[i + 1] === '(' || !['from', 'join'].includes(sources[i - 1]!),
  )
  const columns = new Set([...written, ...rows.map(({ name }) => name)])
  const shadowed = aliases.find((alias) => columns.has(alias))
  if (shadowed === undefined) return
  refuseMerge(
    `it groups by ${shadowed}, which is both an alias in the result and a name in what it selects from`,
    'give the alias another name, or group by its position, as in "group by 1"',
  )
}
