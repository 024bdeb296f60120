import type { GroupAliases } from './mergeable.ts'
import { refuseMerge } from './refuse-merge.ts'

/**
 * Rejects an alias in `group by` that the database would resolve to a column. `found` lists the columns of the source
 * tables.
 */
export function refuseShadowed({ aliases, sources }: GroupAliases, found: readonly string[]): void {
  // Also treat the words of subqueries as column names, because a subquery's columns are not in the catalog.
  const written = sources.filter(
    (_, i) => sources[i + 1] === '(' || !['from', 'join'].includes(sources[i - 1]!),
  )
  const columns = new Set([...written, ...found])
  const shadowed = aliases.find((alias) => columns.has(alias))
  if (shadowed === undefined) return
  refuseMerge(
    `it groups by ${shadowed}, which is both an alias in the result and a name in its source tables`,
    'give the alias another name, or group by its position, as in "group by 1"',
  )
}
