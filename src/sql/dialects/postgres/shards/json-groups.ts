import type { FieldDef, Pool } from 'pg'
import { groupsOf } from '../../../shards/merge-rows.ts'
import { refuseMerge } from '../../../shards/refuse-merge.ts'
import type { MergeOptions } from '../../../shards/shard-options.ts'
import type { ShardResult } from '../../../shards/shard-result.ts'
import { postgresValues } from './order-values.ts'

const JSONB = 3802

/**
 * Refuses to combine one shard's JSON null with another's SQL null. Both arrive as `null`, so the shards are asked
 * which they have, but only if groups with a null are about to be combined.
 */
export async function refuseMixedNulls(
  results: readonly ShardResult<FieldDef>[],
  combine: NonNullable<MergeOptions['combine']>,
  poolOf: (shard: string) => Pool,
): Promise<void> {
  const { fields } = results[0]!
  for (const [index, { name, dataTypeID }] of fields.entries()) {
    if (dataTypeID !== JSONB) continue
    // The value is undefined if a library has renamed the column.
    const groups = results
      .flatMap((result) => [...groupsOf(result, combine, postgresValues)])
      .filter(([, row]) => (row[name] ?? null) === null)
    if (new Map(groups).size === groups.length) continue
    const found = results.map(async ({ shard, text, values }) => {
      const sql = `select distinct jsonb_typeof(c${index}) as kind from (${text.replace(/;\s*$/, '')}
        ) t (${fields.map((_, i) => `c${i}`)})`
      return (await poolOf(shard).query(sql, [...values])).rows.map(({ kind }) => kind)
    })
    const kinds = (await Promise.all(found)).flat()
    if (kinds.includes('null') && kinds.includes(null))
      refuseMerge(
        `${name} has JSON nulls and SQL nulls, which look equal`,
        `group by "nullif(…, 'null')", or cast it to text`,
      )
  }
}
